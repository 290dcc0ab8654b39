//! The places in Helm values that belong to a product. All other places describe other services, or are only text.

use rumormill_protocol::Product;

use crate::readers::Reader;

/// The keys with the flags of a container.
pub(crate) const FLAG_KEYS: [&str; 5] = ["args", "extraArgs", "additionalArgs", "extraFlags", "extraOpts"];

/// The keys with the variables of a container.
pub(crate) const VARIABLE_KEYS: [&str; 4] = ["env", "extraEnv", "extraEnvVars", "extraEnvironmentVars"];

/// The tables with values for all components.
const SHARED_TABLES: [&str; 2] = ["global", "defaults"];

/// The names of a product's charts. `{}` stands for the name of the product.
const CHART_NAMES: [&str; 5] = ["{}", "{}-distributed", "{}-simple-scalable", "{}-cluster", "grafana-{}"];

/// The charts that contain the chart of a product under its name. Any other table around it can be a sidecar, or
/// another service with its own copy.
const UMBRELLA_CHARTS: [&str; 4] = ["kube-prometheus-stack", "prometheus", "loki-stack", "lgtm-distributed"];

/// Whether the table with this dotted path describes the product.
pub(crate) fn is_of_product(path: &str, product: &Product) -> bool {
    let is_chart = |table: &str| CHART_NAMES.iter().any(|name| name.replace("{}", product.name) == table);
    let tables: Vec<&str> = path.split('.').filter(|table| !table.is_empty()).collect();
    let (charts, inside) =
        tables.split_at(tables.iter().rposition(|table| is_chart(table)).map_or(0, |last| last + 1));
    charts.iter().all(|table| is_chart(table) || UMBRELLA_CHARTS.contains(table))
        && inside.iter().all(|table| SHARED_TABLES.contains(table) || component(table, product).is_some())
}

/// The component of the product that has this name, such as `ingester`.
pub(crate) fn component(table: &str, product: &Product) -> Option<&'static str> {
    Reader::of(product).components.split_whitespace().find(|component| *component == table)
}
