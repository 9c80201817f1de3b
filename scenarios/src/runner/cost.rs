//! Reports what a workflow costs in a simulated benchmark.

use scenarios_sim::Activity;

use super::Course;
use crate::{oracle::Op, world::World};

/// The totals of a run so far.
pub(super) struct Counters {
    activity: Activity,
    workflows: usize,
}

impl Course<'_> {
    /// Returns `None` unless the drill is a benchmark and is simulated.
    pub(super) fn read_counters(&self, world: &World) -> Option<Counters> {
        let simulation = world
            .machine
            .simulation()
            .filter(|_| self.drill.benchmark)?;
        let calls = self.oracle.calls().into_iter();
        let starts = calls.filter(|call| call.acknowledged() && matches!(call.op, Op::Start));
        Some(Counters {
            activity: simulation.activity(),
            workflows: starts.count(),
        })
    }

    /// Adds the cost since `before` to the report.
    pub(super) fn report_cost(&mut self, world: &World, before: Option<Counters>) {
        let Some((before, after)) = before.zip(self.read_counters(world)) else {
            return;
        };
        let workflows = after.workflows - before.workflows;
        let each = |count: u64| count as f64 / workflows.max(1) as f64;
        let text = format!(
            "{:.1} messages and {:.2} store calls for each of {workflows} workflows",
            each(after.activity.messages - before.activity.messages),
            each(after.activity.store_calls - before.activity.store_calls),
        );
        self.judge_step("measure the cost of a workflow", 0 < workflows, text);
    }
}
