//! The arguments of all operations.

use std::collections::BTreeSet;

use crate::engine_api::operation::Parameter;
use crate::engines::{ENGINES, argv, operations};
use crate::plan::Operation;

fn valid(parameter: Parameter) -> &'static str {
    match parameter {
        Parameter::Number | Parameter::Json => "1",
        Parameter::Word | Parameter::Name | Parameter::Host | Parameter::Text => "a",
        Parameter::PasswordHash => concat!(
            "#",
            "0123456789abcdef0123456789abcdef",
            "0123456789abcdef0123456789abcdef"
        ),
        Parameter::NodeName => "a@a",
        Parameter::Path => "/a",
        Parameter::OneOf(words) => words[0],
        Parameter::Optional(parameter) => valid(*parameter),
    }
}

/// Each operation with valid arguments, and their types.
pub(super) fn examples() -> impl Iterator<Item = (Operation, Vec<Parameter>)> {
    operations()
        .flat_map(|all| all.definitions)
        .map(|definition| {
            let types = [definition.parameters, definition.repeated].concat();
            (
                definition.with(&types.iter().copied().map(valid).collect::<Vec<_>>()),
                types,
            )
        })
}

#[test]
fn every_operation_has_its_own_name_and_builds_a_command() {
    let mut names = BTreeSet::new();
    for (operation, _) in examples() {
        assert_eq!(argv(&operation).err(), None);
        assert!(names.insert(operation.name.clone()), "{operation}");
    }
    assert!(
        operations()
            .flat_map(|all| all.pipes)
            .all(|(from, into)| names.contains(from.name) && names.contains(into.name))
    );
}

#[test]
fn quotes_and_shell_syntax_are_refused_unless_the_argument_is_only_data() {
    for (operation, types) in examples() {
        for (at, parameter) in types.into_iter().enumerate() {
            let is_data = matches!(
                parameter,
                Parameter::Text | Parameter::Optional(Parameter::Text)
            );
            for hostile in [
                "a'", "a\"", "a;", "$(id)", "a\\", "a&b", "`id`", "--help", "a\nb",
            ] {
                let mut operation = operation.clone();
                hostile.clone_into(&mut operation.arguments[at]);
                let is_one_value = !hostile.starts_with('-') && !hostile.contains('\n');
                assert_eq!(
                    argv(&operation).is_ok(),
                    is_data && is_one_value,
                    "{operation}"
                );
            }
        }
    }
}

#[test]
fn unknown_operations_and_wrong_numbers_of_arguments_are_refused() {
    let build = |name: &str, arguments: &[&str]| {
        argv(&Operation {
            name: name.to_owned(),
            arguments: arguments.iter().map(|&word| word.into()).collect(),
        })
    };
    assert_eq!(
        build("sh", &["-c", "id"]),
        Err("there is no operation \"sh\"".to_owned())
    );
    assert_eq!(
        build("redis.promote", &["a"]),
        Err("redis.promote does not take 1 arguments".to_owned())
    );
    assert!(
        build("redis.change-master", &["a"]).is_err()
            && build("mysql.set-variables", &["a"]).is_err()
    );
}

#[test]
fn no_argument_of_a_repair_can_be_a_host_an_option_or_a_statement() {
    let repairs = ENGINES
        .iter()
        .flat_map(|engine| [engine.clients.repairs, engine.clients.stopped_repairs].concat());
    for repair in repairs {
        let types = [repair.parameters, repair.repeated].concat();
        let arguments: Vec<&str> = types.into_iter().map(valid).collect();
        assert_eq!(repair.call(&arguments).err(), None);
        for at in 0..arguments.len() {
            for hostile in [
                "a'", "a\"", "a;", "a b", "--help", "host=a", "a://b", "$(id)",
            ] {
                let mut arguments = arguments.clone();
                arguments[at] = hostile;
                assert!(
                    repair.call(&arguments).is_err(),
                    "{} {hostile}",
                    repair.name
                );
            }
        }
    }
}
