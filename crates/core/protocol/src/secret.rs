//! Recognizes credentials among the settings of a library or program, which accept keys of any name.

/// Stands in for a credential.
pub const REDACTED: &str = "<redacted>";

/// A name that contains one of these is a credential, unless it ends with a [property](PROPERTIES).
const CREDENTIALS: [&str; 6] = ["credential", "passphrase", "passwd", "password", "psk", "secret"];
const PROPERTIES: [&str; 12] =
    ["bits", "count", "file", "interval", "len", "length", "mode", "path", "size", "timeout", "ttl", "type"];

/// These have other meanings too, so they only count at the end of a name, before any [forms](FORMS).
const LIKELY_CREDENTIALS: [&str; 6] = ["auth", "encrypt", "key", "keyring", "pass", "token"];
/// Words for the form of a credential, without digits, as in `key_base64`.
const FORMS: [&str; 11] =
    ["", "b", "base", "data", "header", "hex", "keys", "material", "pem", "string", "value"];
/// Before the last word, these show that it has another meaning, as in `versions_per_key`.
const OTHER_MEANINGS: [&str; 9] =
    ["by", "cache", "hash", "hot", "partition", "per", "routing", "shard", "sort"];

/// Whether the name of a setting suggests that it holds a credential.
pub fn is_secret(name: &str) -> bool {
    let mut lowercase = String::new();
    for (previous, letter) in " ".chars().chain(name.chars()).zip(name.chars()) {
        // In camelCase, a capital letter starts a word.
        if previous.is_lowercase() && letter.is_uppercase() {
            lowercase.push('_');
        }
        lowercase.push(letter.to_ascii_lowercase());
    }

    let mut words =
        lowercase.rsplit(|letter: char| !letter.is_alphabetic()).skip_while(|word| FORMS.contains(word));
    let (last, previous) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    CREDENTIALS.iter().any(|word| lowercase.contains(word)) && !PROPERTIES.contains(&last)
        || LIKELY_CREDENTIALS.iter().any(|word| last.ends_with(word)) && !OTHER_MEANINGS.contains(&previous)
}

/// The value of a setting, without credentials.
pub fn redact_value(name: &str, value: &str) -> String {
    // These only switch a feature on or off.
    let is_switch = value
        .split(',')
        .all(|item| ["", "true", "false"].contains(&item.trim_matches([' ', '"', '\'', '[', ']'])));
    if is_secret(name) && !is_switch { REDACTED.to_owned() } else { redact(value) }
}

/// Removes credentials from a text that may have `name=value` pairs, lists and URLs. A secret's value takes the
/// rest of the text with it.
pub fn redact(text: &str) -> String {
    let mut redacted = String::new();
    let mut rest = text;
    for part in text.split_inclusive([',', '=']) {
        rest = &rest[part.len()..];
        if let Some(name) = part.strip_suffix('=').filter(|name| is_secret(name) && !name.contains('/')) {
            return redacted + part + &redact_value(name, rest);
        }
        match part.rsplit_once('@') {
            Some((login, host)) if login.contains(':') => redacted += &format!("{REDACTED}@{host}"),
            _ => redacted += part,
        }
    }
    redacted
}

/// The credentials that a library or program was given, and may repeat in its output.
#[derive(Clone, Debug, Default)]
pub struct Secrets(Vec<String>);

impl Secrets {
    /// Picks the credentials from settings, given as names and values.
    pub fn among<'a>(settings: impl IntoIterator<Item = (&'a String, &'a String)>) -> Self {
        let secrets = settings.into_iter().filter(|(name, value)| redact_value(name, value) != **value);
        Self(secrets.map(|(_, value)| value.clone()).collect())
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
                           key_base64 key2 psk keyring encrypt auth aws_credentials secret_key_base key-hex";
        for name in credentials.split_whitespace() {
            assert!(is_secret(&format!("node.{name}")), "{name}");
        }

        let others = "key_count auth_mode keys max_keys keys_per_node versions_per_key sort_key num_tokens \
                      token_rate key_size keyPrefix password_file secret_length encryption keyspace author";
        for name in others.split_whitespace() {
            assert!(!is_secret(&format!("node.{name}")), "{name}");
        }
    }

    #[test]
    fn credentials_are_removed_wherever_they_stand() {
        for (text, expected) in [
            ("node.encrypt_key=YWJj==", "node.encrypt_key=<redacted>"),
            ("node.token=a,b", "node.token=<redacted>"),
            ("group=[{nodes=3, node={psk = 'a'}}]", "group=[{nodes=3, node={psk =<redacted>"),
            ("node.url=https://ada:abc@host", "node.url=<redacted>@host"),
            ("node.encrypt=true,false", "node.encrypt=true,false"),
            ("key = \"\"", "key = \"\""),
            ("node.key_count=8,16", "node.key_count=8,16"),
        ] {
            assert_eq!(redact(text), expected);
        }
    }
}
