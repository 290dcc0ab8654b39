//! Parses the hosts of `--hosts`, and expands Slurm-style ranges such as `node[01-04,07]`.

use std::net::Ipv6Addr;

use rumormill_protocol::Error;

/// Far longer than any host name, but short enough to bound the work of expanding a pattern.
const MAX_PATTERN_BYTES: usize = 4_096;

/// Parses at most `count_max` hosts, which are separated by commas or line breaks. A `#` at the start of a
/// word begins a comment.
pub(super) fn parse(text: &str, count_max: usize) -> Result<Vec<String>, Error> {
    let mut hosts = Vec::new();
    let lines = text.split(['\n', '\r']).map(without_comment);
    for pattern in lines.flat_map(split_outside_brackets).map(str::trim).filter(|pattern| !pattern.is_empty())
    {
        hosts.extend(expand(pattern, count_max)?);
        if hosts.len() > count_max {
            return Err(
                Error::input("too many hosts in `--hosts`").hint(format!("the maximum is {count_max}"))
            );
        }
    }
    Ok(hosts)
}

fn without_comment(line: &str) -> &str {
    let starts_word =
        |start: &usize| !line[..*start].ends_with(|last: char| !last.is_whitespace() && last != ',');
    &line[..line.match_indices('#').map(|(start, _)| start).find(starts_word).unwrap_or(line.len())]
}

fn split_outside_brackets(line: &str) -> impl Iterator<Item = &str> {
    let mut is_inside = false;
    line.split(move |character| {
        if matches!(character, '[' | ']') {
            is_inside = character == '[';
        }
        character == ',' && !is_inside
    })
}

/// Returns one host for each combination of the pattern's ranges.
fn expand(pattern: &str, count_max: usize) -> Result<Vec<String>, Error> {
    let invalid = || {
        Error::input(format!("invalid host `{}` in `--hosts`", pattern.escape_debug()))
            .hint("expected hosts or numeric ranges, such as `a,user@b:2222,node[01-04,07]`")
    };
    // Spreadsheets add quotes and semicolons, and editors invisible characters.
    let is_stray =
        |letter: char| "\"';".contains(letter) || !letter.is_alphanumeric() && !letter.is_ascii_punctuation();
    // ssh would interpret a leading dash as an option.
    if pattern.starts_with('-') || pattern.contains(is_stray) || pattern.len() > MAX_PATTERN_BYTES {
        return Err(invalid());
    }

    let mut hosts = vec![String::new()];
    let mut rest = pattern;
    while let Some((literal, bracketed)) = rest.split_once('[') {
        let (inside, after) =
            bracketed.split_once(']').filter(|_| !literal.contains(']')).ok_or_else(invalid)?;
        let choices = if is_ipv6(inside) {
            vec![format!("[{inside}]")]
        } else {
            numbers(inside, count_max + 1).ok_or_else(invalid)?
        };
        if hosts.len() * choices.len() > count_max {
            return Err(
                Error::input("too many hosts in `--hosts`").hint(format!("the maximum is {count_max}"))
            );
        }

        let mut longer = Vec::new();
        for host in &hosts {
            longer.extend(choices.iter().map(|choice| format!("{host}{literal}{choice}")));
        }
        hosts = longer;
        rest = after;
    }

    if rest.contains(']') {
        return Err(invalid());
    }
    Ok(hosts.into_iter().map(|host| host + rest).collect())
}

/// Accepts a zone index, as in `fe80::1%eth0`.
fn is_ipv6(text: &str) -> bool {
    let address = text.split_once('%').map_or(text, |(address, _)| address);
    address.parse::<Ipv6Addr>().is_ok()
}

/// Expands `01-04,07` to its first `count_max` numbers. Each keeps the width of its range's first number.
fn numbers(ranges: &str, count_max: usize) -> Option<Vec<String>> {
    if !ranges.chars().all(|character| matches!(character, '0'..='9' | '-' | ',')) {
        return None;
    }

    let mut numbers = Vec::new();
    for range in ranges.split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let span = first.parse::<u64>().ok()?..=last.parse().ok()?;
        if span.is_empty() {
            return None;
        }

        let width = first.len();
        numbers.extend(span.take(count_max - numbers.len()).map(|number| format!("{number:0width$}")));
    }
    Some(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expansions are those of `scontrol show hostnames`.
    #[test]
    fn ranges_expand_as_in_slurm() {
        for (text, expected) in [
            ("node[01-04,07]", "node01 node02 node03 node04 node07"),
            ("a,n[9-11],b", "a n9 n10 n11 b"),
            ("rack[1-2]n[0,5]", "rack1n0 rack1n5 rack2n0 rack2n5"),
        ] {
            assert_eq!(parse(text, 10).expect(text).join(" "), expected);
        }
    }

    #[test]
    fn users_ports_and_ipv6_addresses_are_preserved() {
        let hosts = parse("me@10.0.0.[1-2]:22,[::1]:2222,me@[fe80::1%eth0]", 10).expect("valid hosts");
        assert_eq!(hosts, ["me@10.0.0.1:22", "me@10.0.0.2:22", "[::1]:2222", "me@[fe80::1%eth0]"]);
    }

    #[test]
    fn comments_and_line_endings_are_no_part_of_a_host() {
        let hosts = parse("# rack 1\ra # old, slow\r\n\tb,#spare\nme#EXT#@c\t#", 10).expect("valid hosts");
        assert_eq!(hosts, ["a", "b", "me#EXT#@c"]);
        for text in ["a\n\u{feff}b", "a\u{200b}", "a;b", "\"a\""] {
            assert!(parse(text, 10).is_err(), "{text}");
        }
    }

    #[test]
    fn other_brackets_are_rejected() {
        for text in
            ["[gossip]", "[all:vars]", "www[01:50]", "n[4-1]", "n[]", "n[1,]", "n[1-2", "n1]", "n[[1]]"]
        {
            assert!(parse(text, 10).is_err_and(|error| error.message.starts_with("invalid host")), "{text}");
        }
        for text in ["n[1-99999999999999]", "r[1-4]n[1-4]", "a[1-6],b[1-6]"] {
            assert!(
                parse(text, 10).is_err_and(|error| error.message.starts_with("too many hosts")),
                "{text}"
            );
        }
    }
}
