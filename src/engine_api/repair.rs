//! The repairs that `exec` runs by their name, and that findings print.
//!
//! A printed command is typed with the rights of the superuser, and its values come from a server
//! or from the sender of a report. So it has only a name and typed arguments. Their types are
//! checked when it is printed, and again when it runs.

use std::fmt::Display;

use super::operation::{Parameter, check_arguments};
use super::script::{SET_TMPDIR, console_argv};
use crate::phrase::{CommandLine, kubectl};

/// Gives a user, by default the superuser, the password that the pod has.
pub(crate) const RESET_PASSWORD: &str = "reset-password";

/// A script with a name. None of its arguments is a host: it names a pod instead, whose address it
/// gets from a [`crate::model::RecipientTable`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Repair {
    pub(crate) name: &'static str,
    /// Those at the end may be left out if they are optional.
    pub(crate) parameters: &'static [Parameter],
    /// The parameters that follow any number of times.
    pub(crate) repeated: &'static [Parameter],
    /// The files of its script.
    pub(crate) script: &'static [&'static str],
    pub(crate) streams: Streams,
}

/// What the input and the output of a repair are connected to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Streams {
    Terminal,
    /// Its output is one value of this type, which is checked before anybody gets it.
    Prints(Parameter),
    /// Its input is the value that this repair prints in another member: the first argument.
    Reads(&'static Repair),
}

impl Repair {
    pub(crate) const fn new(
        name: &'static str,
        parameters: &'static [Parameter],
        script: &'static [&'static str],
    ) -> Self {
        Self {
            name,
            parameters,
            repeated: &[],
            script,
            streams: Streams::Terminal,
        }
    }

    pub(crate) fn without_arguments(self) -> RepairCall {
        RepairCall {
            repair: self,
            arguments: Vec::new(),
        }
    }

    /// Fails if an argument does not have the type of its parameter.
    pub(crate) fn call(self, arguments: &[&str]) -> Result<RepairCall, String> {
        let arguments: Vec<String> = arguments.iter().map(|&word| word.to_owned()).collect();
        let mut complete = arguments.clone();
        for parameter in self.parameters.iter().skip(arguments.len()) {
            if matches!(parameter, Parameter::Optional(_)) {
                complete.push(String::new());
            }
        }
        check_arguments(self.name, self.parameters, self.repeated, &complete)?;
        Ok(RepairCall {
            repair: self,
            arguments,
        })
    }
}

/// Finds the repair that the first word names, with the others as its arguments.
pub(super) fn parse(repairs: &[Repair], words: &[String]) -> Option<Result<RepairCall, String>> {
    let (name, arguments) = words.split_first()?;
    let repair = repairs.iter().find(|repair| repair.name == name)?;
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    Some(repair.call(&arguments))
}

/// A repair with valid arguments.
#[derive(Clone, Debug)]
pub struct RepairCall {
    repair: Repair,
    arguments: Vec<String>,
}

impl RepairCall {
    /// What the user types after `--`.
    pub fn words(&self) -> Vec<String> {
        let mut words = vec![self.repair.name.to_owned()];
        words.extend_from_slice(&self.arguments);
        words
    }

    /// The command that runs it in a member.
    pub(crate) fn line(&self, pod: &dyn Display, namespace: &dyn Display) -> CommandLine {
        kubectl("stateful exec {} -n {}", &[pod, namespace]).running(&self.words())
    }

    /// The command for the container.
    pub fn argv(&self) -> Vec<String> {
        let script = self.repair.script.concat();
        let arguments: Vec<&str> = self.arguments.iter().map(String::as_str).collect();
        console_argv(&[SET_TMPDIR, include_str!("lines.sh"), &script], &arguments)
    }

    /// The type of its output, if that is a value.
    pub(crate) fn output(&self) -> Option<Parameter> {
        match self.repair.streams {
            Streams::Prints(kind) => Some(kind),
            Streams::Terminal | Streams::Reads(_) => None,
        }
    }

    /// The member and the repair that provide its input, if it reads one.
    pub(crate) fn source(&self) -> Option<(&str, Self)> {
        let Streams::Reads(repair) = self.repair.streams else {
            return None;
        };
        Some((self.arguments.first()?, repair.without_arguments()))
    }
}
