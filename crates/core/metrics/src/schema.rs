/// The JSON Schema (draft 2020-12) of `result.json`. It allows additional keys, because later versions may add some.
pub const RESULT_SCHEMA: &str = include_str!("../../../../docs/reference/result.schema.json");

#[cfg(test)]
mod tests {
    use expect_test::expect_file;
    use schemars::generate::SchemaSettings;

    use crate::{EpidemicRun, RunResult};

    #[derive(schemars::JsonSchema)]
    #[schemars(untagged)]
    #[expect(dead_code, reason = "only the schema is derived from it")]
    enum ResultFile {
        Cluster(Box<RunResult>),
        Epidemic(Box<EpidemicRun>),
    }

    #[test]
    fn the_stored_schema_describes_the_types() {
        let mut schema = SchemaSettings::draft2020_12().into_generator().into_root_schema_for::<ResultFile>();
        schema.insert("title".into(), "A result of rumormill".into());
        let text = serde_json::to_string_pretty(&schema).expect("a schema is plain data");
        expect_file!["../../../../docs/reference/result.schema.json"].assert_eq(&(text + "\n"));
    }
}
