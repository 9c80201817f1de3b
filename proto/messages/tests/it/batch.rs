//! The memo of a batch job.

use proto_messages::{
    batch::{memo, type_in},
    temporal::api::{common::v1::Memo, enums::v1::BatchOperationType as Type},
};

const REASON: &str = "batch_operation_reason";

#[test]
fn a_memo_names_the_type() {
    let memo = memo(Type::SignalWorkflow, "it's \"time\"");
    assert_eq!(type_in(&memo), Type::SignalWorkflow);
    assert_eq!(memo.fields[REASON].data, r#""it's \"time\"""#);
    assert_eq!(type_in(&Memo::default()), Type::Unspecified);
}
