//! Recognizes credentials among the settings of a library or program, which accept keys of any name.

use std::{cmp::Reverse, sync::LazyLock};

use regex_lite::{Captures, NoExpand, Regex, RegexBuilder};

/// Stands in for a credential.
pub const REDACTED: &str = "<redacted>";

/// A name that contains one of these is a credential, unless it ends with a [property](PROPERTIES).
const CREDENTIALS: &str = "credential passphrase passwd password psk secret \
                           access_key api_key encrypt_key encryption_key gossip_key private_key signing_key";
const PROPERTIES: &str =
    "bits count file interval len length mode path rotation rounds size timeout ttl type";

/// These have other meanings too, so they only count at the end of a name, before any [forms](FORMS).
const LIKELY_CREDENTIALS: &str =
    "auth authorization bearer cookie encrypt jwt key keypair keyring pass pwd token tokens";
/// Words for the form of a credential, without digits, as in `key_base64`.
const FORMS: &str = "b base data der header hex keys material pem string value";
/// Before such a word, these show that it has another meaning, as in `versions_per_key`.
const OTHER_MEANINGS: &str =
    "by cache first hash hot initial last max min num partition per routing shard sort";

/// Values that only switch a feature on or off.
const SWITCHES: &str = "false none off on true";

/// A shorter part of a setting would match all over a library's output.
const MIN_PART_BYTES: usize = 4;

/// A character as JSON, a programming language, a URL or HTML may escape it.
const ESCAPE: &str =
    r"\\+(?:u\{\w+\}|[uU][[:xdigit:]]{4,8}?|x[[:xdigit:]]{2}|[0-7]{3}|.)|%[[:xdigit:]]{2}|&#?\w+;";

/// The start of a URL, and its user information. A password may contain anything but the start of another URL.
static URL_LOGIN: LazyLock<Regex> =
    LazyLock::new(|| compile(r#"(?is)((?::|^|[\s="'])\\*/\\*/|%3A%2F%2F)((?:[^:]|:[^/]|:/[^/])+:?)(@|%40)"#));
/// `user:password@` without a URL around it.
static BARE_LOGIN: LazyLock<Regex> = LazyLock::new(|| compile(r#"()([^\s,=/<"']*:[^\s,</\\"'][^,<]*)(@)"#));
/// A name that a value follows.
static NAME: LazyLock<Regex> = LazyLock::new(|| {
    let quote = r#"(?:\\*["']|\\+u0022|%22|&quot;|\])"#;
    let forms = [
        // curl's option for a user and a password.
        r"\B--?u(?:ser)?[\s=]+[^\s:]+:".to_owned(),
        // As in `{"name": "password", "value": "..."}`.
        format!(r"([\w.-]+){quote}[\s,]*{quote}?value{quote}?\s*[=:]"),
        format!(r"([\w./-]+){quote}?\s*(?:[=:]|%3[AD])"),
        r"<(?:\w+:)?([\w-]+)[\s>]".to_owned(),
        format!(r"\B(-[\w-]+)(?:\s+|{quote}\s*,)"),
        format!(r"(authorization){quote}|\b(?:bearer|password|requirepass)\s+"),
    ];
    compile(&format!("(?i){}", forms.join("|")))
});
/// What follows a name without being a credential: nothing, a switch, the next option, or the port of a host.
static NO_VALUE: LazyLock<Regex> = LazyLock::new(|| {
    compile(
        r#"^(?:\s*(?:""|''|"?(?:false|none|null|off|on|true)"?)|\s*"?--[a-z][\w-]*|\d{2,5})(?:[\s,"'}/=]|$)"#,
    )
});
/// The value at the start of a text, without its quotes or the name of an authentication scheme.
static VALUE: LazyLock<Regex> = LazyLock::new(|| {
    compile(
        r#"(?i)^[\s,\[]*(?:"((?:\\.|[^"\\])*)"|\\+"(.*?)\\+"|'([^']*)'|(?:(?:basic|bearer|token)\s+)?([^\s,;&<}"']*))"#,
    )
});

fn compile(pattern: &str) -> Regex {
    RegexBuilder::new(pattern).size_limit(usize::MAX).build().expect("the pattern is valid")
}

/// The text of the first group that took part in a match.
fn first_group<'a>(found: &Captures<'a>) -> Option<&'a str> {
    found.iter().skip(1).flatten().next().map(|group| group.as_str())
}

fn is_among(word: &str, list: &str) -> bool {
    list.split(' ').any(|known| known == word)
}

/// Whether the name of a setting suggests that it holds a credential.
pub fn is_secret(name: &str) -> bool {
    let mut lowercase = String::new();
    for (previous, letter) in " ".chars().chain(name.chars()).zip(name.chars()) {
        // In camelCase, a capital letter starts a word.
        if previous.is_lowercase() && letter.is_uppercase() {
            lowercase.push('_');
        }
        lowercase.push(if letter == '-' { '_' } else { letter.to_ascii_lowercase() });
    }

    let words = lowercase.rsplit(|letter: char| !letter.is_alphabetic()).filter(|word| !word.is_empty());
    let mut words = words.skip_while(|word| is_among(word, FORMS));
    let (last, previous) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let mut prefixes = LIKELY_CREDENTIALS.split(' ').filter_map(|word| last.strip_suffix(word));

    CREDENTIALS.split(' ').any(|word| lowercase.contains(word)) && !is_among(last, PROPERTIES)
        || prefixes.any(|prefix| !is_among(if prefix.is_empty() { previous } else { prefix }, OTHER_MEANINGS))
}

fn is_switch(value: &str) -> bool {
    let mut items = value.split(',').map(|item| item.trim_matches([' ', '"', '\'', '[', ']']));
    items.all(|item| item.is_empty() || is_among(item, SWITCHES))
}

/// The value of a setting, without credentials.
pub fn redact_value(name: &str, value: &str) -> String {
    let is_login = matches!(name, "-u" | "--user") && value.contains(':');
    if is_login || is_secret(name) && !is_switch(value) { REDACTED.to_owned() } else { redact(value) }
}

/// Removes credentials from a text that may have fields, options, headers, lists and URLs. A secret's value takes the
/// rest of the text with it.
pub fn redact(text: &str) -> String {
    let text = without_logins(text, &mut Vec::new());
    let first = secret_values(&text).next();
    first.map_or_else(|| text.clone(), |(start, _)| format!("{}{REDACTED}", &text[..start]))
}

/// Replaces the logins in a text, and adds them to `logins`.
fn without_logins(text: &str, logins: &mut Vec<String>) -> String {
    if !text.contains(['@', '%']) {
        return text.to_owned();
    }
    let mut replace = |found: &Captures<'_>| {
        // As in `https://example.com/a@b` and `file:///node_modules/@scope`.
        let is_path = found[2].split_once('/').is_some_and(|(host, _)| {
            !host.contains([':', '@']) && (host.is_empty() || host.contains('.') || found[2].ends_with('/'))
        });
        if is_path {
            return found[0].to_owned();
        }
        logins.push(found[2].to_owned());
        format!("{}{REDACTED}{}", &found[1], &found[3])
    };
    let text = URL_LOGIN.replace_all(text, &mut replace);
    BARE_LOGIN.replace_all(&text, replace).into_owned()
}

/// The values that follow the name of a credential: where each starts, and its likely extent.
fn secret_values(text: &str) -> impl Iterator<Item = (usize, &str)> {
    NAME.captures_iter(text).filter_map(|found| {
        let start = found.get(0)?.end();
        let rest = &text[start..];
        // After `=`, a list of values to sweep may go on with a credential.
        let is_assigned = found[0].ends_with('=');
        // Only the end of a path counts, and the host of a URL doesn't.
        let is_credential = first_group(&found).is_none_or(|name| match name.rsplit_once('/') {
            Some((_, last)) => is_assigned && is_secret(last),
            None => is_secret(name),
        });
        if !is_credential || is_switch(rest) || !is_assigned && NO_VALUE.is_match(rest) {
            return None;
        }
        Some((start, first_group(&VALUE.captures(rest)?)?))
    })
}

/// The credentials that a library or program was given, and may repeat in its output.
#[derive(Clone, Debug, Default)]
pub struct Secrets(Option<Regex>);

impl Secrets {
    /// Picks the credentials from settings, given as names and values.
    pub fn among<'a>(settings: impl IntoIterator<Item = (&'a String, &'a String)>) -> Self {
        let mut secrets = Vec::new();
        for (_, value) in settings.into_iter().filter(|(name, value)| redact_value(name, value) != **value) {
            // A program that has parsed the value may print any part of it.
            let mut parts = Vec::from_iter(secret_values(value).map(|(_, part)| part.to_owned()));
            without_logins(value, &mut parts);
            let pieces = parts.iter().flat_map(|part| part.split([':', ' ']).chain([part.as_str()]));
            secrets.extend(
                pieces
                    .filter(|piece| piece.len() >= MIN_PART_BYTES)
                    .chain([value.as_str()])
                    .map(str::to_owned),
            );
        }
        // One may contain another.
        secrets.sort_by_key(|secret| Reverse(secret.len()));
        let patterns = Vec::from_iter(secrets.iter().map(|secret| however_escaped(secret)));
        Self((!patterns.is_empty()).then(|| compile(&patterns.join("|"))))
    }

    /// Replaces each of them in a text, also if it is escaped.
    pub fn hide(&self, text: &str) -> String {
        self.0
            .as_ref()
            .map_or(text.into(), |secrets| secrets.replace_all(text, NoExpand(REDACTED)))
            .into_owned()
    }
}

/// A pattern for a text in which escapes may have been added or resolved. They never affect ASCII letters and digits.
fn however_escaped(text: &str) -> String {
    static SPECIAL: LazyLock<Regex> = LazyLock::new(|| compile(&format!("({ESCAPE})|[^[:alnum:]]")));
    let escapable = |letter: char| match letter {
        _ if letter.is_ascii_alphanumeric() => letter.to_string(),
        // An escape can stand for one byte of a character, and forms encode a space as `+`.
        _ => format!(r"(?:{}|(?:{ESCAPE})+|\+)", regex_lite::escape(&letter.to_string())),
    };
    let pattern = SPECIAL.replace_all(text, |found: &Captures<'_>| {
        let written: String = found[0].chars().map(escapable).collect();
        if found.get(1).is_some() { format!("(?:{written}|(?:{ESCAPE})+|.)") } else { written }
    });
    pattern.into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_credentials_are_secret() {
        let credentials = "encrypt_key key SecretKey secret_keys apikey authToken AUTH_TOKEN db_pass password_hash \
                           key_base64 key2 psk keyring encrypt auth aws_credentials secret_key_base key-hex \
                           encryption_keys encrypt_key_old private-key-der erlang_cookie pwd encryptkey";
        for name in credentials.split_whitespace() {
            assert!(is_secret(&format!("node.{name}")), "{name}");
        }

        let others = "key_count auth_mode keys max_keys keys_per_node versions_per_key sort_key num_tokens \
                      token_rate key_size keyPrefix password_file secret_length encryption keyspace author \
                      bypass hotkey min_key initial_token secret_rotation";
        for name in others.split_whitespace() {
            assert!(!is_secret(&format!("node.{name}")), "{name}");
        }
    }

    #[test]
    fn a_user_is_secret_only_with_a_password() {
        assert_eq!(["ada", "ada:abc"].map(|value| redact_value("--user", value)), ["ada", REDACTED]);
    }

    #[test]
    fn a_secret_that_starts_with_another_is_hidden_whole() {
        let settings =
            [("key", "abc"), ("key2", "abcdef")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        let secrets = Secrets::among(settings.iter().map(|(name, value)| (name, value)));
        assert_eq!(secrets.hide("abcdef abc"), "<redacted> <redacted>");
    }

    /// The escaped copies are those of Python's `json.dumps`, `repr`, `urllib.parse` and `html.escape`.
    #[test]
    fn escaped_copies_and_parsed_parts_are_hidden() {
        for (name, value, copies) in [
            (
                "password",
                r#"pä"s\w 0/'d"#,
                &[
                    r#"p\u00e4\"s\\w 0/'d"#,
                    r#"p\\u00e4\\\"s\\\\w 0/'d"#,
                    r#"p\xc3\xa4"s\\w 0/\'d"#,
                    "p%C3%A4%22s%5Cw+0%2F%27d",
                    r"pä&quot;s\w 0/&#x27;d",
                ][..],
            ),
            ("url", "https://ada:p%40ss@host", &["p@ss", "p%40ss", "p%2540ss", "ada:p%40ss"]),
            ("headers", "Authorization: Bearer abcdef", &["abcdef"]),
            ("config", r#"{"user": "a", "password": "ab\"c d"}"#, &[r#"ab"c d"#]),
        ] {
            let secrets = Secrets::among([(&name.to_owned(), &value.to_owned())]);
            for copy in copies.iter().chain([&value]) {
                assert_eq!(secrets.hide(&format!("got {copy}, host")), "got <redacted>, host", "{copy}");
            }
        }
    }

    #[test]
    fn credentials_are_removed_wherever_they_stand() {
        for (text, expected) in [
            ("node.encrypt_key=YWJj==", "node.encrypt_key=<redacted>"),
            ("node.token=a,b", "node.token=<redacted>"),
            ("group=[{nodes=3, node={psk = 'a'}}]", "group=[{nodes=3, node={psk =<redacted>"),
            ("node.url=https://ada:abc@host", "node.url=https://<redacted>@host"),
            ("node.url=https://ada:a=b,c@d@host", "node.url=https://<redacted>@host"),
            ("node.dsn=ada:abc@host", "node.dsn=<redacted>@host"),
            ("node.url=https://host/a?b=c&token=d", "node.url=https://host/a?b=c&token=<redacted>"),
            ("https://abc@a:22,redis://:abc@b", "https://<redacted>@a:22,redis://<redacted>@b"),
            ("https://a/c+d@host https://abc:@host", "https://<redacted>@host https://<redacted>@host"),
            (r"https:\/\/abc@host", r"https:\/\/<redacted>@host"),
            ("to=https%3A%2F%2Fabc%40host", "to=https%3A%2F%2F<redacted>%40host"),
            ("node.headers=Authorization: Basic abc", "node.headers=Authorization:<redacted>"),
            (r#"[["Authorization", "abc"]]"#, r#"[["Authorization"<redacted>"#),
            ("node.login=Bearer abc", "node.login=Bearer <redacted>"),
            (r#"{"db": {"password": "abc"}}"#, r#"{"db": {"password":<redacted>"#),
            (r#""{\"api_key\":\"abc\"}""#, r#""{\"api_key\":<redacted>"#),
            ("<db><password>abc</password></db>", "<db><password><redacted>"),
            (r#"["--token", "abc"]"#, r#"["--token",<redacted>"#),
            (r#"{"name": "DB_PASSWORD", "value": "abc"}"#, r#"{"name": "DB_PASSWORD", "value":<redacted>"#),
            ("<a:api-key type='b'>abc", "<a:api-key <redacted>"),
            ("db[password]=abc", "db[password]=<redacted>"),
            ("&quot;jwt&quot;:abc", "&quot;jwt&quot;:<redacted>"),
            ("port 1\nrequirepass abc", "port 1\nrequirepass <redacted>"),
            ("node.db/password=abc", "node.db/password=<redacted>"),
            ("file:///lib/@scope,redis-auth:6379", "file:///lib/@scope,redis-auth:6379"),
            ("--no-auth --fanout 3", "--no-auth --fanout 3"),
            (r#"{"key": "", "psk": null, "n": 1}"#, r#"{"key": "", "psk": null, "n": 1}"#),
            ("node.url=//abc@host", "node.url=//<redacted>@host"),
            ("node.tokens=abc", "node.tokens=<redacted>"),
            ("node.args=--user ada:abc", "node.args=--user ada:<redacted>"),
            ("Server=a;Pwd=abc", "Server=a;Pwd=<redacted>"),
            ("node.args=--fast --api-key abc", "node.args=--fast --api-key <redacted>"),
            ("https://example.com/@scope?to=a@b", "https://example.com/@scope?to=a@b"),
            (
                r#"{"encrypt": false, "mail": "a@b", "url": "http://auth:80"}"#,
                r#"{"encrypt": false, "mail": "a@b", "url": "http://auth:80"}"#,
            ),
            ("node.encrypt=true,false", "node.encrypt=true,false"),
            ("key = \"\"", "key = \"\""),
            ("node.key_count=8,16", "node.key_count=8,16"),
        ] {
            assert_eq!(redact(text), expected);
        }
    }
}
