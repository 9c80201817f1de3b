//! Collects the samples of all history hosts.

use std::{sync::Arc, time::Duration};

use proto_replication::meridian::replication::v1::{SampleWritesRequest, WriteSample};
use proto_services::meridian::replication::v1::{
    write_sample_service_client::WriteSampleServiceClient,
    write_sample_service_server::WriteSampleService,
};
use tonic::Status;

use super::ReplicationClient;
use crate::route::Target;

impl ReplicationClient {
    /// Names the sampler in this process; once, when it is built.
    pub fn set_local_sampler(&self, sampler: Arc<dyn WriteSampleService>) {
        self.0.sampler.set_local(sampler);
    }

    /// Returns the sample of each history host that responds `within` the limit.
    pub async fn sample_writes(
        &self,
        request: SampleWritesRequest,
        within: Duration,
    ) -> Vec<WriteSample> {
        let samples = self
            .0
            .sampler
            .call_each(request, |target, request| async move {
                let call = async {
                    match target {
                        Target::Local(service) => service.sample_writes(request).await,
                        Target::Remote(channel) => {
                            WriteSampleServiceClient::new(channel)
                                .sample_writes(request)
                                .await
                        }
                    }
                };
                let response = tokio::time::timeout(within, call).await;
                response.map_err(|_| Status::deadline_exceeded("timed out sampling the shards"))?
            });
        samples.await
    }
}
