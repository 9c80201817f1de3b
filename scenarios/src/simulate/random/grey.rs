//! The faults of a random drill that leave a cluster running, but partly broken.

/// The keys of `[world]` for these faults: two hosts for each service.
pub(super) const WORLD: &str = r#"store = "postgres"
processes = ["frontend+history+matching+worker", "frontend+history+matching+worker"]
"#;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum GreyFault {
    FullVolume,
    FailingDatabase,
    SlowDatabase,
    FrozenHost,
    HostWithoutDatabase,
    LostConnections,
    LossyLink,
    SlowLink,
    FlappingLink,
    RollingRestart,
}

impl GreyFault {
    pub(super) const ALL: [Self; 10] = [
        Self::FullVolume,
        Self::FailingDatabase,
        Self::SlowDatabase,
        Self::FrozenHost,
        Self::HostWithoutDatabase,
        Self::LostConnections,
        Self::LossyLink,
        Self::SlowLink,
        Self::FlappingLink,
        Self::RollingRestart,
    ];

    pub(super) fn steps(self, cluster: &str) -> Vec<String> {
        let in_cluster = |keys: &str| vec![format!(r#"{keys}, cluster = "{cluster}""#)];
        match self {
            Self::FullVolume => in_cluster(r#"do = "fill_store""#),
            Self::FailingDatabase => in_cluster(r#"do = "hurt_store", fails = 0.5"#),
            Self::SlowDatabase => in_cluster(r#"do = "hurt_store", fails = 0.0, slow = "400ms""#),
            Self::FrozenHost => in_cluster(r#"do = "freeze", service = "history""#),
            Self::HostWithoutDatabase => in_cluster(r#"do = "cut_store", service = "history""#),
            Self::RollingRestart => in_cluster(r#"do = "restart""#),
            Self::LostConnections => vec![r#"do = "lose_connections""#.to_owned()],
            Self::LossyLink => {
                vec![r#"do = "delay", by = "20ms", lost_per_mille = 100"#.to_owned()]
            }
            Self::SlowLink => vec![r#"do = "delay", by = "300ms""#.to_owned()],
            Self::FlappingLink => ["partition", "heal", "partition", "heal"]
                .into_iter()
                .flat_map(|action| {
                    [
                        format!(r#"do = "{action}""#),
                        r#"do = "run", for = "5000ms""#.to_owned(),
                    ]
                })
                .collect(),
        }
    }

    /// Returns the step that ends the fault, unless `heal` does.
    pub(super) fn repair(self, cluster: &str) -> Option<String> {
        let action = match self {
            Self::FullVolume
            | Self::FailingDatabase
            | Self::SlowDatabase
            | Self::HostWithoutDatabase => "mend_store",
            Self::FrozenHost => "thaw",
            Self::LostConnections
            | Self::LossyLink
            | Self::SlowLink
            | Self::FlappingLink
            | Self::RollingRestart => return None,
        };
        Some(format!(r#"do = "{action}", cluster = "{cluster}""#))
    }
}
