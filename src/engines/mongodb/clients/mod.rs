//! What the clients of MongoDB find, and the cure.

use super::operations::CLIENT;
use crate::engine_api::clients::Clients;
use crate::engine_api::operation::Parameter::{Name, Optional};
use crate::engine_api::repair::{RESET_PASSWORD, Repair};

const ACCOUNTS: &str = concat!(
    include_str!("accounts.sh"),
    include_str!("../../accounts.sh")
);

pub(super) const READDRESS_MEMBER: Repair = Repair::new(
    "readdress-member",
    &[],
    &[CLIENT, include_str!("readdress-member.sh")],
);

pub(super) const CLIENTS: Clients = Clients {
    probe: &[CLIENT, ACCOUNTS, include_str!("probe.sh")],
    repairs: &[READDRESS_MEMBER],
    stopped_repairs: &[Repair::new(
        RESET_PASSWORD,
        &[Optional(&Name)],
        &[
            CLIENT,
            ACCOUNTS,
            include_str!("../standalone.sh"),
            include_str!("reset-password.sh"),
        ],
    )],
    ..Clients::PORTS_ONLY
};
