//! Recognizes credentials among the settings of a library or program, which accept keys of any name.

use std::cmp::Reverse;

/// Stands in for a credential.
pub const REDACTED: &str = "<redacted>";

/// A name that contains one of these is a credential, unless it ends with a [property](PROPERTIES).
const CREDENTIALS: &str = "credential passphrase passwd password psk secret \
                           access_key api_key encrypt_key encryption_key gossip_key private_key signing_key";
const PROPERTIES: &str =
    "bits count file interval len length mode path rotation rounds size timeout ttl type";

/// These have other meanings too, so they only count at the end of a name, before any [forms](FORMS).
const LIKELY_CREDENTIALS: &str = "auth authorization cookie encrypt key keypair keyring pass pwd token";
/// Words for the form of a credential, without digits, as in `key_base64`.
const FORMS: &str = "b base data der header hex keys material pem string value";
/// Before such a word, these show that it has another meaning, as in `versions_per_key`.
const OTHER_MEANINGS: &str = "by cache first hash hot initial last max min partition per routing shard sort";

/// Values that only switch a feature on or off.
const SWITCHES: &str = "false none off on true";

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

/// The value of a setting, without credentials.
pub fn redact_value(name: &str, value: &str) -> String {
    let mut items = value.split(',').map(|item| item.trim_matches([' ', '"', '\'', '[', ']']));
    let is_switch = items.all(|item| item.is_empty() || is_among(item, SWITCHES));
    if is_secret(name) && !is_switch { REDACTED.to_owned() } else { redact(value) }
}

/// Removes credentials from a text that may have `name=value` pairs, lists and URLs. A secret's value takes the
/// rest of the text with it.
pub fn redact(text: &str) -> String {
    let text = without_url_logins(text);
    let mut redacted = String::new();
    let mut rest = text.as_str();
    for part in text.split_inclusive([',', '=']) {
        rest = &rest[part.len()..];
        // In a URL, the names follow the path.
        let name = part.strip_suffix('=').and_then(|name| name.rsplit(['?', '&']).next());
        if let Some(name) = name.filter(|name| is_secret(name) && !name.contains('/')) {
            return redacted + part + &redact_value(name, rest);
        }
        redacted += &without_login(part);
    }
    redacted
}

/// A URL's password may contain anything.
fn without_url_logins(text: &str) -> String {
    let mut pieces = text.split("://");
    let first = pieces.next().unwrap_or_default().to_owned();
    pieces.fold(first, |text, rest| format!("{text}://{}", without_login(rest)))
}

/// Redacts the start of `user:password@host`.
fn without_login(text: &str) -> String {
    match text.rsplit_once('@') {
        Some((login, host)) if login.split("://").last().is_some_and(|login| login.contains(':')) => {
            format!("{REDACTED}@{host}")
        }
        _ => text.to_owned(),
    }
}

/// The credentials that a library or program was given, and may repeat in its output.
#[derive(Clone, Debug, Default)]
pub struct Secrets(Vec<String>);

impl Secrets {
    /// Picks the credentials from settings, given as names and values.
    pub fn among<'a>(settings: impl IntoIterator<Item = (&'a String, &'a String)>) -> Self {
        let secrets = settings.into_iter().filter(|(name, value)| redact_value(name, value) != **value);
        let mut values: Vec<_> = secrets.map(|(_, value)| value.clone()).collect();
        // One may contain another.
        values.sort_by_key(|value| Reverse(value.len()));
        Self(values)
    }

    /// Replaces each of them in a text.
    pub fn hide(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, secret| text.replace(secret, REDACTED))
    }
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
    fn a_secret_that_starts_with_another_is_hidden_whole() {
        let settings =
            [("key", "abc"), ("key2", "abcdef")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        let secrets = Secrets::among(settings.iter().map(|(name, value)| (name, value)));
        assert_eq!(secrets.hide("abcdef abc"), "<redacted> <redacted>");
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
            ("ssh://me@a:22,ssh://me@b", "ssh://me@a:22,ssh://me@b"),
            ("node.encrypt=true,false", "node.encrypt=true,false"),
            ("key = \"\"", "key = \"\""),
            ("node.key_count=8,16", "node.key_count=8,16"),
        ] {
            assert_eq!(redact(text), expected);
        }
    }
}
