//! Masks passwords in free text. A secret that nothing around it announces cannot be recognised.

use std::ops::Range;

const MASK: &str = "***";

/// Endings of the names of passwords.
const PASSWORDS: &[&str] = &["password", "passwd", "pwd", "passphrase"];

/// Endings of the names of other secrets. These also occur in prose: "cannot get token: timeout".
const SECRETS: &[&str] = &[
    "pass",
    "secret",
    "token",
    "auth",
    "cookie",
    "credential",
    "credentials",
    "signature",
    "_key",
    "-key",
    "apikey",
    "accesskey",
    "accountkey",
    "secretkey",
    "privatekey",
];

/// Words that a secret follows, each with a word that must occur earlier in the line, if any.
const ANNOUNCEMENTS: &[(&str, Option<&str>)] = &[
    ("requirepass", None),
    ("masterauth", None),
    ("primaryauth", None),
    ("bearer", Some("authorization")),
    ("basic", Some("authorization")),
    ("-a", Some("redis-cli")),
    ("-a", Some("valkey-cli")),
    ("-p", Some("mongo")),
    ("-p", Some("cqlsh")),
    ("-p", Some("sshpass")),
    ("-u", Some("curl")),
    ("--user", Some("curl")),
    ("--user", Some("etcdctl")),
];

/// Masks the credentials of URLs, and the values of assignments and options that are named like a
/// secret, anywhere in a word.
pub(crate) fn mask(text: &str) -> String {
    // Most texts are empty or one name, and each pod has several.
    if text
        .chars()
        .all(|letter| is_in_name(letter) || "./[]".contains(letter))
    {
        return text.to_owned();
    }
    let lines: Vec<String> = text
        .split('\n')
        .map(|line| mask_values(&mask_acl_rules(&mask_urls(line))))
        .collect();
    lines.join("\n")
}

fn mask_urls(line: &str) -> String {
    let mut masked = String::with_capacity(line.len());
    let words = line
        .split_inclusive(char::is_whitespace)
        .flat_map(|word| word.split_inclusive("\",\""));
    for word in words {
        match credentials(word) {
            Some(found) => masked.extend([&word[..found.start], MASK, &word[found.end..]]),
            None => masked.push_str(word),
        }
    }
    masked
}

/// The credentials in `SCHEME://USER:PASSWORD@HOST`, or in Go's `USER:PASSWORD@tcp(HOST)`.
fn credentials(word: &str) -> Option<Range<usize>> {
    let (before, host) = word.rsplit_once('@')?;
    let is_go = ["tcp(", "unix(", "("]
        .iter()
        .any(|start| host.starts_with(start));
    let (_, rest) = match before.split_once("://") {
        Some(url) => url,
        None if is_go => before.split_once(':')?,
        None => return None,
    };
    let start = before.len() - rest.len();
    // In `HOST?password=a@b`, the password continues after the `@`.
    let has_assignment = rest.contains(['?', ';', '&']) && mask_values(rest) != rest;
    if has_assignment {
        return Some(start..word.trim_end().len());
    }
    Some(start..before.len())
}

/// Masks `>PASSWORD` and `<PASSWORD` in `ACL SETUSER` of Redis.
fn mask_acl_rules(line: &str) -> String {
    let Some(start) = line.to_ascii_lowercase().find("setuser") else {
        return line.to_owned();
    };
    let mut masked = line[..start].to_owned();
    let mut rest = &line[start..];
    while let Some(sign) = rest.find(['>', '<']) {
        let (before, password) = rest.split_at(sign + 1);
        let end = match rest[..sign].chars().next_back() {
            Some(quote @ ('"' | '\'')) => password.find(quote),
            Some(_) | None => password.find(char::is_whitespace),
        };
        masked.push_str(before);
        rest = password;
        if end != Some(0) && !password.starts_with(MASK) {
            masked.push_str(MASK);
            rest = &password[end.unwrap_or(password.len())..];
        }
    }
    masked + rest
}

/// The rest of the line from the password in `AUTH [USER] PASSWORD`. Errors have that word too.
fn auth_password(arguments: &str) -> Option<&str> {
    const PROSE: [&str; 6] = ["failed", "error", "required", "command", "to ", MASK];
    if PROSE.iter().any(|word| arguments.starts_with(word)) {
        return None;
    }
    let second = after_argument(arguments);
    if second.is_empty() {
        return Some(arguments);
    }
    after_argument(second).is_empty().then_some(second)
}

fn after_argument(text: &str) -> &str {
    text[value_in(text).end..]
        .trim_start_matches(['\\', '"', '\''])
        .trim_start()
}

fn is_in_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "-_".contains(letter)
}

fn mask_values(line: &str) -> String {
    let lower = line.to_ascii_lowercase();
    let mut masked = String::with_capacity(line.len());
    let mut copied = 0;
    let mut position = 0;
    while let Some(gap) = lower[position..].find(is_in_name) {
        let start = position + gap;
        let after = lower[start..].trim_start_matches(is_in_name);
        position = lower.len() - after.len();

        let name = Name {
            before: last_part(&lower[..start]),
            word: &lower[start..position],
            after,
        };
        // Only MySQL's clients take `-pPASSWORD`; their `-P` is the port.
        let is_joined = line[start..].starts_with("-p")
            && (name.before.contains("mysql") || name.before.contains("mariadb"))
            && name.before.ends_with([' ', '"', '\'']);
        let rest = if is_joined {
            Some(&lower[start + 2..])
        } else if line[start..].starts_with("AUTH ") {
            name.secret().or_else(|| auth_password(after.trim_start()))
        } else {
            name.secret()
        };
        let Some(rest) = rest else { continue };

        let offset = lower.len() - rest.len();
        // A message is masked again with the quotations in it, which must keep their ends.
        if rest.trim_start_matches('\'').starts_with("***\"") {
            continue;
        }
        let value = match name.element_content() {
            Some(content) => 0..content.find("</").unwrap_or(content.len()),
            None => value_in(rest),
        };
        if !value.is_empty() {
            masked.extend([&line[copied..offset + value.start], MASK]);
            copied = offset + value.end;
            position = copied;
        }
    }
    masked + &line[copied..]
}

/// Limits the search for earlier words, so that a long line takes linear time.
fn last_part(text: &str) -> &str {
    const MAX_BYTES: usize = 300;
    let mut starts = text.len().saturating_sub(MAX_BYTES)..text.len();
    starts.find_map(|at| text.get(at..)).unwrap_or_default()
}

/// A word in its line, in lower case.
struct Name<'a> {
    before: &'a str,
    word: &'a str,
    after: &'a str,
}

impl<'a> Name<'a> {
    /// The rest of the line from the start of a secret, if this word announces one.
    fn secret(&self) -> Option<&'a str> {
        let stem = self
            .subject()
            .trim_end_matches(|letter: char| letter.is_ascii_digit());
        let is_password = PASSWORDS.iter().any(|end| stem.ends_with(end));
        let is_secret = is_password || SECRETS.iter().any(|end| stem.ends_with(end));
        if let Some(content) = self.element_content() {
            return is_secret.then_some(content);
        }

        let unquoted = self.after.trim_start_matches(['\\', '"', '\'', ']', '>']);
        let next = unquoted.trim_start();

        if let Some(value) = ["=>", "=", "%3d"]
            .iter()
            .find_map(|sign| next.strip_prefix(sign))
        {
            return is_secret.then_some(value.trim_start());
        }

        if let Some(value) = next.strip_prefix(':') {
            // Addresses are compared, and a host may end in a namespace such as `onepassword`.
            if begins_with_port(value) {
                return None;
            }
            let value = value.trim_start();
            // Errors follow the name of a file or an object; MySQL has "(using password: YES)".
            let is_prose = unquoted.len() < self.after.len()
                || self.before.ends_with('/')
                || self.before.ends_with("(using ");
            let is_field =
                !is_prose && (is_password || stem.contains('_') || stem.starts_with("x-"));
            return (is_secret && (is_field || is_literal(value))).then_some(value);
        }

        let is_item = next.starts_with(',') && self.before.ends_with(['"', '\'', '{', '[', '(']);
        let value = if is_item {
            next[1..].trim_start()
        } else {
            self.after.strip_prefix([' ', '\t', '('])?.trim_start()
        };
        if is_item && is_key(value) {
            return None;
        }

        if self.word == "auth-pass" && !self.before.ends_with("sentinel ") {
            // `SENTINEL SET` has named the master already.
            return self.before.contains("sentinel").then_some(value);
        }
        // These commands name a master or an account first.
        if self.word == "auth-pass" || self.word == "auth" && value.starts_with("default ") {
            return Some(after_argument(value));
        }
        if is_password && self.before.ends_with("set ") && value.starts_with("for ") {
            let assigned = value.split_once('=')?.1.trim_start();
            return is_literal(assigned).then_some(assigned);
        }

        let is_pair = is_item && is_secret && (is_literal(value) || self.before.ends_with('{'));
        // An error code of Redis begins with a hyphen too: `-WRONGPASS`.
        let is_option = (is_password && stem.starts_with('-')
            || is_secret && stem.starts_with("--"))
            && !value.starts_with('-');
        let is_sql = is_password || stem == "by" && self.before.contains("identified");
        let is_announced = ANNOUNCEMENTS.iter().any(|(word, earlier)| {
            *word == self.word && earlier.is_none_or(|earlier| self.before.contains(earlier))
        });
        (is_pair || is_option || is_announced || is_sql && is_literal(value)).then_some(value)
    }

    /// The word that says what the value is. In `name=password value=x`, that is the previous one.
    fn subject(&self) -> &'a str {
        if self.word != "value" {
            return self.word;
        }
        self.before
            .rsplit(|letter| !is_in_name(letter))
            .find(|word| !["", "name"].contains(word))
            .unwrap_or(self.word)
    }

    /// The rest of the line after the start tag, if this word is the name of an element of XML.
    fn element_content(&self) -> Option<&'a str> {
        if !self.before.ends_with('<') {
            return None;
        }
        let end = self.after.find(['<', '>'])?;
        let content = self.after[end..].strip_prefix('>')?;
        // A placeholder such as `<password>` has no end tag.
        let (_, next_tag) = content.split_once('<')?;
        next_tag.starts_with(['/', '!']).then_some(content)
    }
}

/// Whether a text begins with the next key of an object, rather than with the next item of a list.
fn is_key(text: &str) -> bool {
    let marks = ['\\', '"', '\''];
    let after = text
        .trim_start_matches(marks)
        .trim_start_matches(is_in_name);
    after.starts_with(marks) && after.trim_start_matches(marks).starts_with(':')
}

/// Whether a text begins with a string of some language.
fn is_literal(text: &str) -> bool {
    opening_quote(without_type(text)).is_some() || dollar_quote(text).is_some()
}

/// Removes what may precede the quotation mark of a string: a letter or a character set, and signs.
/// Examples are `E'`, `U&'`, `_utf8'` and `<<"`.
fn without_type(text: &str) -> &str {
    let rest = match text.strip_prefix('_') {
        Some(charset) => charset.trim_start_matches(is_in_name),
        None => text.strip_prefix(char::is_alphabetic).unwrap_or(text),
    };
    rest.trim_start_matches(['<', '&', '@', '~', '[', '('])
}

/// The `$TAG$` with which a string of PostgreSQL begins and ends.
fn dollar_quote(text: &str) -> Option<&str> {
    let rest = text
        .strip_prefix('$')?
        .trim_start_matches(is_in_name)
        .strip_prefix('$')?;
    Some(&text[..text.len() - rest.len()])
}

fn begins_with_port(text: &str) -> bool {
    let end = text
        .find([' ', ',', ':', '/', ')', '"', '\''])
        .unwrap_or(text.len());
    text[..end].parse::<u16>().is_ok()
}

fn opening_quote(text: &str) -> Option<&'static str> {
    ["\\\"", "\"", "''", "'"]
        .into_iter()
        .find(|quote| text.starts_with(quote))
}

/// The value at the start of a text, without its quotation marks. `&` and `;` do not end it,
/// because a password may have them; the end of a string of JSON does.
fn value_in(text: &str) -> Range<usize> {
    if let Some(quote) = opening_quote(text) {
        return quoted_value(text, quote);
    }

    // A password may only look like a string with a type or a tag. So these are masked too, and so
    // is the rest of the word.
    let string = without_type(text);
    let string_end = if let Some(tag) = dollar_quote(text) {
        text[tag.len()..]
            .find(tag)
            .map_or(text.len(), |at| tag.len() + at)
    } else if let Some(quote) = opening_quote(string)
        && !ends_json_string(string)
    {
        text.len() - string.len() + quoted_value(string, quote).end
    } else {
        0
    };

    let rest = &text[string_end..];
    let end = rest
        .char_indices()
        .find(|(at, letter)| letter.is_whitespace() || ends_json_string(&rest[*at..]));
    0..end.map_or(text.len(), |(at, _)| string_end + at)
}

fn ends_json_string(text: &str) -> bool {
    ["\",", "\"}", "\"]"]
        .iter()
        .any(|end| text.starts_with(end))
}

fn quoted_value(text: &str, quote: &str) -> Range<usize> {
    let inner = &text[quote.len()..];
    if quote == "''" && inner.starts_with(' ') {
        return 0..0;
    }
    let end = inner.match_indices(quote).find(|(at, _)| {
        let before = &inner[..*at];
        let is_doubled = before.ends_with(quote) || inner[at + quote.len()..].starts_with(quote);
        !before.ends_with('\\') && !is_doubled
    });
    quote.len()..end.map_or(text.len(), |(at, _)| quote.len() + at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_masked_in_every_form() {
        for line in [
            "host=db password=CANARY",
            "postgres://app:CANARY@db/app",
            "postgres://app:a@CANARY/b@db/app",
            "app:CANARY@tcp(db:3306)/app",
            "--password=CANARY",
            "--password CANARY",
            "jdbc:postgresql://db/app?user=app&password=CANARY",
            "jdbc:postgresql://db/app?password=a@CANARY",
            "Host=db;Password=a;CANARY",
            "password = CANARY",
            "password='two CANARY'",
            r"password='it\'s CANARY",
            "conninfo = 'password=''two CANARY'' port=1'",
            "MYSQL_PWD=CANARY",
            "AWS_SECRET_ACCESS_KEY=CANARY",
            "password: CANARY",
            "password:1-CANARY",
            r#"{"token": "two CANARY"}"#,
            r#"{"msg":"{\"password\":\"two CANARY\"}"}"#,
            "ALTER ROLE a PASSWORD 'it''s CANARY'",
            "ALTER ROLE a PASSWORD E'two CANARY'",
            "ALTER ROLE a PASSWORD U&'two CANARY'",
            "ALTER ROLE a PASSWORD $$two CANARY$$",
            "ALTER ROLE a PASSWORD $a$two $$ CANARY$a$ LOGIN",
            "password=$CANARY$a",
            "password=a'b'CANARY",
            "<password>two CANARY</password>",
            "<secret kind=\"a\"><![CDATA[CANARY]]></secret>",
            "<name>db.password</name><value>CANARY</value>",
            r#"{"name":"DB_PASSWORD","value":"CANARY"}"#,
            "['--password', 'two CANARY']",
            r#"["redis-cli","-a","CANARY"]"#,
            r#"["mysql", "-pCANARY"]"#,
            r#"{password,<<"two CANARY">>}"#,
            r#"#{<<"password">> => <<"two CANARY">>}"#,
            "{cookie,CANARY}",
            "CREATE USER a IDENTIFIED WITH x BY 'CANARY'",
            ">>> 'requirepass CANARY'",
            "Authorization: Bearer CANARY",
            "X-Vault-Token: CANARY",
            "SET PASSWORD FOR 'a'@'%' = 'two CANARY'",
            "SET PASSWORD FOR a = PASSWORD('two CANARY')",
            ">>> 'sentinel auth-pass m CANARY'",
            "SENTINEL SET m auth-pass CANARY",
            "auth default CANARY failed",
            "AUTH app CANARY",
            "AUTH 'two CANARY'",
            "ACL SETUSER a on >CANARY <!CANARY '>two CANARY' ~*",
            "sshpass -p CANARY ssh db",
            "+ mysql -uroot -pCANARY",
            "+ redis-cli -h db -a CANARY ping",
            "\u{130}\u{e9} password=\u{e9}CANARY",
        ] {
            let masked = mask(line);
            assert!(!masked.contains("CANARY"), "{masked}");
            assert_eq!(mask(&masked), masked);
        }
    }

    #[test]
    fn addresses_positions_and_masked_quotations_are_unchanged() {
        for value in [
            "db-0.db.onepassword:27017",
            "http://pwd-0.pwd:2380",
            "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5",
            "0/3000060",
            "host=auth-0.auth passfile=/run/pgpass sslkey=/tls/tls.key",
            "(exit code 1: \"password=***\") on db-0",
        ] {
            assert_eq!(mask(value), value);
        }
    }

    #[test]
    fn errors_about_passwords_stay_readable() {
        for line in [
            "Access denied for user 'a'@'b' (using password: YES)",
            "password authentication failed for user \"a\"",
            "secret \"db-password\" not found",
            "open /run/secrets/db_password: permission denied",
            "failed to fetch token: connection refused",
            "the password isn't set: pass <password> or <token>",
            "wrong password, 'a' is locked",
            r#"{"c":"auth","msg":"failed"}"#,
            "AUTH failed: WRONGPASS",
            "ERR AUTH <password> called without any password configured",
            "cannot set password for a: code=1",
            "-WRONGPASS invalid username-password pair",
            "postgres:17@sha256:0a auth:6379 rabbit@mq-0",
        ] {
            assert_eq!(mask(line), line);
        }
        assert_eq!(mask(r#"{"a":"pwd=x","b":1}"#), r#"{"a":"pwd=***","b":1}"#);
    }
}
