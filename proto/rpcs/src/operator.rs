//! The rows of the operators' API.

use crate::{Rpc, kinds::*};

#[rustfmt::skip] // a table
pub(crate) const RPCS: &[Rpc] = &[
    served("AddOrUpdateRemoteCluster", ADMIN).audited(),
    served("RemoveRemoteCluster",      ADMIN).audited(),
    served("ListClusters",             ADMIN),

    served("AddSearchAttributes",      CHANGE_RECORD),
    served("RemoveSearchAttributes",   CHANGE_RECORD),
    served("ListSearchAttributes",     RECORD),
    served("DeleteNamespace",          CHANGE_RECORD),
    later ("SoftDeleteNamespace",      CHANGE_RECORD),
    later ("RestoreNamespace",         CHANGE_RECORD),
    later ("DescribeNamespaceRestore", RECORD),

    served("CreateNexusEndpoint",      ADMIN).audited(),
    served("UpdateNexusEndpoint",      ADMIN).audited(),
    served("DeleteNexusEndpoint",      ADMIN).audited(),
    served("GetNexusEndpoint",         ADMIN),
    served("ListNexusEndpoints",       ADMIN),
];
