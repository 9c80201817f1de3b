//! The rows of the operators' API.

use crate::{Rpc, kinds::*};

const REMOVES_ITS_RECEIPT: &str = "It removes the record that would keep its receipt, and a \
    repeat could delete a namespace that has been registered again under the same name.";

#[rustfmt::skip] // a table
pub(crate) const RPCS: &[Rpc] = &[
    served("AddOrUpdateRemoteCluster", ADMIN).audited(),
    served("RemoveRemoteCluster",      ADMIN).audited(),
    served("ListClusters",             ADMIN).repeatable(),

    served("AddSearchAttributes",      CHANGE_RECORD).once(),
    served("RemoveSearchAttributes",   CHANGE_RECORD).once(),
    served("ListSearchAttributes",     RECORD),
    served("DeleteNamespace",          CHANGE_RECORD).unrepeatable(REMOVES_ITS_RECEIPT),
    later ("SoftDeleteNamespace",      CHANGE_RECORD),
    later ("RestoreNamespace",         CHANGE_RECORD),
    later ("DescribeNamespaceRestore", RECORD),

    served("CreateNexusEndpoint",      ADMIN).once().audited(),
    served("UpdateNexusEndpoint",      ADMIN).once().audited(),
    served("DeleteNexusEndpoint",      ADMIN).once().audited(),
    served("GetNexusEndpoint",         ADMIN).repeatable(),
    served("ListNexusEndpoints",       ADMIN).repeatable(),
];
