//! What the clients of MongoDB find, and the cure.

use super::operations::CLIENT;
use crate::engine::clients::Clients;

const ACCOUNTS: &str = concat!(
    include_str!("accounts.sh"),
    include_str!("../../accounts.sh")
);

pub(super) const CLIENTS: Clients = Clients {
    probe: &[CLIENT, ACCOUNTS, include_str!("probe.sh")],
    reset_while_stopped: Some(&[
        CLIENT,
        ACCOUNTS,
        include_str!("../standalone.sh"),
        include_str!("reset-password.sh"),
    ]),
    ..Clients::PORTS_ONLY
};
