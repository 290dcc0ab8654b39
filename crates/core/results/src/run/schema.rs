//! The JSON Schema of `result.json`, and the test that keeps it up to date.

/// The JSON Schema (draft 2020-12) of `result.json`. It allows additional keys because later versions may add
/// some.
pub const RESULT_SCHEMA: &str = include_str!("../../result.schema.json");

#[cfg(test)]
mod tests {
    use expect_test::expect_file;
    use schemars::generate::SchemaSettings;

    use crate::Run;

    #[test]
    fn checked_in_schema_is_up_to_date() {
        let schema = SchemaSettings::draft2020_12().into_generator().into_root_schema_for::<Run>();
        let text = serde_json::to_string_pretty(&schema).expect("serialization cannot fail");
        expect_file!["../../../../../docs/reference/result.schema.json"].assert_eq(&(text + "\n"));
    }
}
