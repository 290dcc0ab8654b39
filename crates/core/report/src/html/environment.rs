use maud::{Markup, html};
use rumormill_metrics::RunResult;
use rumormill_protocol::units;

use super::section;

/// The machine and the program that made the result.
pub(super) fn environment(result: &RunResult) -> Markup {
    let environment = &result.environment;
    let mut facts = vec![
        ("Processor", Some(format!("{}, {} cores", environment.cpu_model, environment.usable_cores()))),
        ("Memory", Some(units::bytes(environment.memory_bytes as f64))),
        ("System", Some(format!("{}, kernel {}", environment.os, environment.kernel))),
        ("Commit", Some(environment.commit.clone())),
        ("Compiler", Some(environment.rustc.clone())),
        (
            "Receive buffer of a socket",
            environment.socket_receive_buffer_bytes.map(|bytes| units::bytes(bytes as f64)),
        ),
        (
            "Send buffer of a socket",
            environment.socket_send_buffer_bytes.map(|bytes| units::bytes(bytes as f64)),
        ),
        ("Crypto", environment.crypto_provider.clone()),
        ("Open files", environment.open_files_limit.filter(|&limit| limit < u64::MAX).map(units::count)),
    ];
    if !environment.optimised {
        facts.push(("Build", Some("without optimisations, so CPU times are not representative".into())));
    }
    let list = html! {
        dl {
            @for (name, value) in facts {
                @if let Some(value) = value.filter(|value| !value.is_empty()) {
                    div { dt { (name) } dd { (value) } }
                }
            }
        }
    };
    section("Environment", "environment", list)
}
