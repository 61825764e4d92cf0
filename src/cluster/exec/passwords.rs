//! Passwords that one member has, and that the scripts in the others need. They stay in memory, and
//! reach a container only on the standard input.

use std::cell::RefCell;
use std::collections::BTreeMap;

use crate::cluster::Cluster;
use crate::model::{Namespace, PodName, Script, split_ordinal};

/// By the namespace and the name of the StatefulSet.
#[derive(Default)]
pub(in crate::cluster) struct SharedPasswords(RefCell<BTreeMap<(Namespace, String), String>>);

impl SharedPasswords {
    /// Adds the password of a pod's StatefulSet to a script that reads it.
    pub(super) fn add_to(
        &self,
        argv: &[String],
        namespace: &Namespace,
        pod: &PodName,
    ) -> Vec<String> {
        if let Some(key) = key(namespace, pod)
            && let Some(password) = self.0.borrow().get(&key)
            && let Some(script) = Script::of(argv)
            && script.uses(Script::SHARED_PASSWORD)
        {
            return script.with_variable(Script::SHARED_PASSWORD, password);
        }
        argv.to_vec()
    }
}

impl Cluster {
    /// Gives the password of `pod` to all later scripts in the pods of its StatefulSet.
    pub(crate) fn share_password(&self, namespace: &Namespace, pod: &PodName, password: String) {
        // The member may be compromised, and a line of its choice could end a script.
        if !password.contains(char::is_control)
            && let Some(key) = key(namespace, pod)
        {
            self.passwords.0.borrow_mut().insert(key, password);
        }
    }
}

fn key(namespace: &Namespace, pod: &PodName) -> Option<(Namespace, String)> {
    let (set, _) = split_ordinal(pod.as_str())?;
    Some((namespace.clone(), set.to_owned()))
}
