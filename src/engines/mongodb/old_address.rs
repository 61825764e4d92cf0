//! A replica set of one member whose configuration has the address of an earlier pod.

use super::Answer;
use crate::engine::answer::identifier;
use crate::model::{Call, Code, Command, Finding, Pod, Severity, Workload};
use crate::phrase::{command, stateful_exec};

/// Some versions refuse `rs.conf()` in this state. With several members, a forced configuration
/// could discard writes, so the script counts them again.
const RECONFIGURE: &str = concat!(
    r#"mongosh --eval 'c = db.getSiblingDB("local").system.replset.findOne(); "#,
    r#"if (c.members.length != 1) throw Error("several members"); "#,
    r#"c.members[0].host = "{}.{}.{}.svc:{}"; "#,
    "db.adminCommand({replSetReconfig: c, force: true})'"
);

pub(super) fn find(workload: &Workload, pod: &Pod, answer: &Answer) -> Option<Finding> {
    let hello = &answer.hello;
    if hello.is_writable_primary
        || hello.secondary
        || workload.replicas != 1
        || workload.service.is_empty()
    {
        return None;
    }
    let [member] = &answer.configuration.as_ref().ok()?.members[..] else {
        return None;
    };
    let (host, port) = member.host.rsplit_once(':')?;
    if hello.me.is_some() || pod.is_host(host) {
        return None;
    }

    let meta = &pod.meta;
    let program = command(
        RECONFIGURE,
        &[&meta.name, &workload.service, &meta.namespace, &port],
    );
    let exec = stateful_exec(&meta.name, &meta.namespace, &program);
    Some(
        Finding::new(
            Severity::Critical,
            Code::MemberNotServing,
            pod,
            "is not in the configuration of its replica set",
        )
        .evidence(format!("the only member there is {}", identifier(host)))
        .why("nothing can be read or written")
        .option(
            "replace that address with the DNS name of the pod; the data is kept",
            Command::from(Call::Line(exec)),
        ),
    )
}
