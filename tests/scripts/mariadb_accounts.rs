//! Which accounts of MariaDB can write to a replica from another pod. The judge is such a write.

use std::collections::BTreeSet;

use super::mysql::{MARIADB, sql, start_with_data};
use super::program::stdout_of;
use super::set::StatefulSet;

/// The user names that the probe of the primary reports.
fn reported(set: &StatefulSet) -> BTreeSet<String> {
    let find = set.engine.promoter.as_ref().unwrap().privileged_accounts;
    let found = set.with_answers(|answers| {
        assert_eq!(answers.topology.primaries().count(), 1);
        find(answers, &set.server(0).name())
    });
    let names = found.map_or_default(|accounts| accounts.names);
    let accounts = names.split(", ").filter_map(|one| one.split_once('@'));
    accounts.map(|(user, _)| user.to_owned()).collect()
}

/// Whether a user from the last pod can write to the first server while that is read-only.
fn can_write(set: &StatefulSet, user: &str) -> bool {
    let script = format!(
        "printf '%s;\\n' 'SET ROLE outer_role' 'SET ROLE reader' 'SET ROLE inner_role' 'UPDATE \
         shop.written SET number = number + 10' 'SELECT ROW_COUNT()' >/tmp/all
         for role in 1 2 3; do {{ head -n $role /tmp/all | tail -n 1; tail -n 2 /tmp/all; }} |
           mariadb -h maria-0.maria -u {user} -px -BN --force 2>/dev/null; done; true"
    );
    let output = set.pods[2].run(&["sh", "-c", &script].map(str::to_owned), "");
    stdout_of(output).unwrap().lines().any(|line| line == "3")
}

#[test]
fn the_reported_accounts_are_those_that_can_write_to_a_read_only_server() {
    const HOSTS: [&str; 5] = ["%", "10.0.0.%", "localhost", "127.0.0.1", "maria-0"];
    const LOGINS: [&str; 3] = [
        "IDENTIFIED BY 'x'",
        "IDENTIFIED BY 'x' ACCOUNT LOCK",
        "IDENTIFIED VIA unix_socket",
    ];
    const GRANTS: [&str; 7] = [
        "ALL ON *.*",
        "READ_ONLY ADMIN ON *.*",
        "SUPER ON *.*",
        "ALL ON shop.*",
        "inner_role",
        "outer_role",
        "reader",
    ];
    let set = start_with_data(&MARIADB);
    assert_eq!(reported(&set), ["root".to_owned()].into());
    // The image has another root account, for the machine that has built it.
    sql(
        &set,
        0,
        "REVOKE READ_ONLY ADMIN ON *.* FROM root@'%'; DELETE FROM mysql.global_priv WHERE User = \
         'root' AND Host NOT IN ('%', 'localhost'); FLUSH PRIVILEGES",
    );
    assert_eq!(reported(&set), [].into());

    let mut statements =
        "CREATE ROLE inner_role, outer_role, reader; GRANT READ_ONLY ADMIN ON *.* \
                          TO inner_role; GRANT inner_role TO outer_role; GRANT SELECT ON *.* TO \
                          reader"
            .to_owned();
    let mut users = Vec::new();
    for (host, login, grant) in itertools::iproduct!(HOSTS, LOGINS, GRANTS) {
        let user = format!("u{}", users.len());
        let account = format!("{user}@'{host}'");
        statements = format!(
            "{statements}; CREATE USER {account} {login}; GRANT SELECT, UPDATE ON shop.* TO \
             {account}; GRANT {grant} TO {account}"
        );
        users.push(user);
    }
    sql(&set, 0, &statements);
    let found = reported(&set);

    sql(&set, 0, "SET GLOBAL read_only = ON");
    users.retain(|user| can_write(&set, user));
    assert_eq!(users.len(), 8);
    assert_eq!(found, users.into_iter().collect());

    sql(&set, 0, "GRANT READ_ONLY ADMIN ON *.* TO PUBLIC");
    assert!(can_write(&set, "u3"));
    sql(&set, 0, "SET GLOBAL read_only = OFF");
    assert!(reported(&set).contains("root"));
}

#[test]
fn the_probe_works_in_any_sql_mode_and_without_the_tables_of_accounts() {
    let set = start_with_data(&MARIADB);
    for change in [
        "SET GLOBAL sql_mode = 'ORACLE'",
        "SET GLOBAL sql_mode = ''; SET sql_log_bin = 0; RENAME TABLE mysql.roles_mapping TO \
         mysql.gone",
    ] {
        sql(&set, 0, change);
        assert_eq!(reported(&set), ["root".to_owned()].into(), "{change}");
    }
}
