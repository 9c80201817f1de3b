//! `meridian pair rotate`: renews a pair's certificates, or replaces its CAs.
//!
//! A replacement has three phases: trust the new CAs, present certificates from them, and stop
//! trusting the old CAs. Holders in adjacent phases accept each other, so the files of one phase can
//! be copied in any order. Holders that are two phases apart do not, so a phase begins only when
//! every host has been seen to use the files of the phase before.

use std::process::ExitCode;

use anyhow::{Context, ensure};
use clap::Args;

use super::{
    authorities::{Authorities, Holder, Phase, WITNESS},
    company_ca::CompanyCas,
    description::Description,
    directory::Directory,
    files, generation, neighbours,
    report::{DirectoryArgs, PairReport},
    sites::Sites,
    steps::{Step, Steps},
    waiting::Waiting,
};

/// The options of `meridian pair rotate`.
#[derive(Clone, Debug, Args)]
pub struct RotateArgs {
    /// Begin to replace the CAs. During a replacement, print the steps of its current phase.
    #[arg(long, group = "job")]
    pub ca: bool,
    /// Begin the next phase of the replacement. You confirm that all clients and workers use the
    /// files of the current one; the command checks the clusters, the witness and the connected gateways.
    #[arg(long, group = "job")]
    pub clients_updated: bool,
    /// Revoke and replace only the certificate of this site or client, or of gateway, operator or witness.
    /// Its calls fail from when a cluster has the new revocation list until it has the new certificate.
    #[arg(long, value_name = "HOLDER", group = "job")]
    pub revoke: Option<String>,
    /// With --ca: the successors of your own CAs.
    #[command(flatten)]
    pub company: CompanyCas,
    /// The directory and the output format.
    #[command(flatten)]
    pub common: DirectoryArgs,
}

struct Rotation<'a> {
    args: &'a DirectoryArgs,
    directory: Directory,
    description: Description,
    authorities: Authorities,
    report: PairReport,
}

pub(super) async fn run(args: RotateArgs) -> anyhow::Result<ExitCode> {
    let mut rotation = Rotation::open(&args.common)?;
    let observed = rotation.sites().observe().await;
    rotation.directory.state.generations.check(&observed)?;
    // This finishes the work of a command that was killed after it had changed a CA.
    rotation.write_files()?;
    let holders = Holder::all(&rotation.description);
    let phase = rotation.authorities.phase();
    let names_cas = args.company.cluster_ca.is_some() || args.company.client_ca.is_some();
    ensure!(
        !names_cas || (args.ca && phase == Phase::Settled),
        "--cluster-ca and --client-ca apply only when --ca begins a replacement"
    );
    if args.clients_updated {
        ensure!(
            phase != Phase::Settled,
            "no replacement of the CAs is in progress. `meridian pair apply` checks that every host has its files"
        );
        let steps = rotation.steps_for_hosts().await?;
        if !steps.is_empty() || !rotation.report.files.is_empty() {
            tell!(
                "the next phase has not begun, because the files of this one are not in use everywhere"
            );
            return rotation.conclude(steps, None);
        }
        rotation.authorities.advance(&args.company)?;
    } else if args.ca {
        if phase == Phase::Settled {
            rotation.authorities.advance(&args.company)?;
        }
    } else if let Some(name) = &args.revoke {
        // The CAs between the services of a Helm release have no revocation list in use.
        let holder = holders
            .iter()
            .find(|holder| holder.name == *name && name != "internode");
        let holder = holder.with_context(|| {
            format!(
                "this pair has no certificate of {name}; name a site, a client, gateway, operator or witness"
            )
        })?;
        rotation.authorities.revoke(holder)?;
    } else {
        holders
            .iter()
            .try_for_each(|holder| rotation.authorities.renew(holder))?;
    }
    rotation.write_files()?;
    let sites = Sites::new(
        &rotation.description,
        &rotation.directory.root,
        &args.common.operator,
    );
    let observed = sites.observe().await;
    generation::publish(&mut rotation.directory, &sites, &observed).await?;
    let mut steps = rotation.steps()?.outstanding(&observed);
    steps.extend(rotation.steps_for_neighbours().await?);
    rotation.conclude(steps, args.revoke.as_deref())
}

impl<'a> Rotation<'a> {
    fn open(args: &'a DirectoryArgs) -> anyhow::Result<Self> {
        let directory = args.open()?;
        let authorities = Authorities::open(&directory.root, args.operator.clone())?;
        let apply = directory.command("apply");
        ensure!(
            directory.has_description(),
            "this pair has no pair.toml yet; first run: {apply}"
        );
        let description = directory.applied()?;
        ensure!(
            directory.description()?.0 == description,
            "pair.toml has changed; first run: {apply}"
        );
        // The steps below would restart that site without the checks of `apply`.
        ensure!(
            directory.state.leaving.is_empty(),
            "a site is moving to a new database; first run: {apply}"
        );
        Ok(Self {
            args,
            directory,
            description,
            authorities,
            report: PairReport::new(args),
        })
    }

    fn write_files(&mut self) -> anyhow::Result<()> {
        let others = neighbours::read(&self.description, &mut self.directory)?;
        let generated = files::generate(&self.description, &self.authorities, &others)?;
        self.report.files.extend(self.directory.update(generated)?);
        Ok(())
    }

    /// Returns the steps that remain after the hosts have had time to reload their files.
    async fn steps_for_hosts(&self) -> anyhow::Result<Vec<Step>> {
        let mut waiting = Waiting::start();
        loop {
            let (finder, observed) = (self.steps()?, self.sites().observe().await);
            let mut steps = finder.outstanding(&observed);
            steps.extend(finder.for_vanished_gateways(&observed));
            steps.extend(self.steps_for_neighbours().await?);
            if steps.is_empty() || waiting.has_lasted(self.args.wait_for_steps(&self.report)) {
                return Ok(steps);
            }
            waiting.pause(steps.iter().map(Step::to_string)).await;
        }
    }

    async fn steps_for_neighbours(&self) -> anyhow::Result<Vec<Step>> {
        neighbours::outstanding(&self.description, &self.directory, &self.args.operator).await
    }

    fn conclude(mut self, mut steps: Vec<Step>, revoked: Option<&str>) -> anyhow::Result<ExitCode> {
        let phase = self.authorities.phase();
        let next = if phase == Phase::Settled {
            // A step that copies the witness's folder also delivers its revocation list.
            let copies_witness = steps.iter().any(|step| step.target == WITNESS);
            let files = self.report.files.iter();
            let uncovered = files.filter(|file| !copies_witness || file.path != "witness/ca.crl");
            steps.extend(self.steps()?.unobservable(uncovered));
            "apply"
        } else {
            steps.extend(self.steps()?.for_callers());
            "rotate --clients-updated"
        };
        match phase {
            Phase::Trusting => tell!("phase 1 of 3: trust the old and the new CAs"),
            Phase::Switching => tell!("phase 2 of 3: use certificates from the new CAs"),
            Phase::Settled => {}
        }
        let by_hand = self
            .authorities
            .issued_by_hand(&Holder::all(&self.description))?
            .join(", ");
        if !by_hand.is_empty() {
            let text = if phase == Phase::Trusting {
                format!("give the new ca.pem to the holders of {by_hand} too")
            } else {
                format!("renew {by_hand} with `meridian certs issue --renew`, if still in use")
            };
            steps.push(Step::new("ca", text));
        }
        // The others reject the revoked certificate as soon as they have their files.
        steps.sort_by_key(|step| Some(step.target.as_str()) != revoked);
        self.report.steps = steps;
        self.report
            .conclude(self.directory.command(next), self.args.output)
    }

    fn sites(&self) -> Sites<'_> {
        Sites::new(&self.description, &self.directory.root, &self.args.operator)
    }

    fn steps(&self) -> anyhow::Result<Steps<'_>> {
        Steps::new(&self.description, &self.directory)
    }
}
