//! Decodes text columns. MySQL stores them as bytes, which its driver does not accept as `String`.

use sqlx::{Database, Decode, MySql, Type, error::BoxDynError};

/// The value of a text column.
pub(crate) struct Text(pub(crate) String);

impl<D: Database> Type<D> for Text
where
    String: Type<D>,
    Vec<u8>: Type<D>,
{
    fn type_info() -> D::TypeInfo {
        <String as Type<D>>::type_info()
    }

    fn compatible(column: &D::TypeInfo) -> bool {
        <String as Type<D>>::compatible(column)
            || (D::NAME == MySql::NAME && <Vec<u8> as Type<D>>::compatible(column))
    }
}

impl<'r, D: Database> Decode<'r, D> for Text
where
    String: Decode<'r, D>,
{
    fn decode(value: D::ValueRef<'r>) -> Result<Self, BoxDynError> {
        <String as Decode<D>>::decode(value).map(Self)
    }
}
