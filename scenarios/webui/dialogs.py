"""What a reader does through forms and dialogs, and what comes of it on the server."""

from temporalio.client import WorkflowExecutionStatus as Status

from scenarios.webui import orders as o


def more_actions(ui, workflow: str, action: str):
    ui.follow(ui.workflow(workflow, "history"))
    ui.see(workflow)
    ui.browser.settle()
    ui.browser.click("button", "More Actions")
    ui.browser.click(f"[role=menuitem][data-testid={action}-button]")


def confirm(ui, dialog: str):
    ui.browser.shoot(f"dialog-{dialog}")
    ui.browser.click(f"[data-testid={dialog}] [data-testid=confirm-modal-button]")


def start_workflow(ui):
    ui.follow(f"{ui.workflows}/start-workflow")
    ui.browser.type("#workflowId", "by-hand")
    ui.browser.type("#taskQueue", "orders")
    ui.browser.type("#workflowType", "Hello")
    ui.browser.type(".cm-content", '"from the form"')
    ui.check("start-workflow", "Task Queue is Active")
    ui.browser.click("[data-testid=start-workflow-button]")
    ui.check("start-workflow-done", "by-hand")
    assert ui.work.result("by-hand") == "Hello, from the form"


def signal(ui):
    more_actions(ui, "order-1", "signal")
    ui.browser.click("[data-testid=signal-select-button]")
    ui.browser.click("[role=option]", "note")
    ui.browser.type("dialog .cm-content", '"ring twice"')
    confirm(ui, "signal-confirmation-modal")
    ui.check("signal-sent", "Workflow signaled")
    ui.browser.until(lambda: "ring twice" in ui.work.query("order-1", o.Order.read_notes), "the signal")


def update(ui):
    more_actions(ui, "order-1", "update")
    ui.browser.click("[data-testid=update-select-button]")
    ui.browser.click("[role=option]", "add_note")
    ui.browser.type("dialog .cm-content", '"use the lift"')
    confirm(ui, "update-confirmation-modal")
    ui.browser.until(lambda: "use the lift" in ui.work.query("order-1", o.Order.read_notes), "the update")
    ui.check("update-done", "Workflow Execution Update Completed")


def cancel(ui):
    ui.follow(ui.workflow("to-cancel", "history"))
    ui.browser.click("button", "Request Cancellation")
    confirm(ui, "cancel-confirmation-modal")
    ui.check("cancel-requested", "Workflow Execution Canceled")
    assert ui.work.describe("to-cancel").status == Status.CANCELED


def terminate(ui):
    more_actions(ui, "to-terminate", "terminate")
    ui.browser.type("#workflow-termination-reason", "said so")
    confirm(ui, "terminate-confirmation-modal")
    ui.check("terminate-done", "Workflow Execution Terminated", "said so")
    assert ui.work.describe("to-terminate").status == Status.TERMINATED


def reset(ui):
    ui.follow(ui.workflow("completed", "history"))
    ui.see("Workflow Execution Completed")
    ui.browser.click("button", "Reset")
    ui.browser.click("[data-testid=workflow-reset-event-id-select-button]")
    ui.browser.click("#reset-event-id-select [role=option]", "4 -")
    ui.browser.type("#reset-reason", "once more")
    confirm(ui, "reset-confirmation-modal")
    ui.check("reset-done", "completed")
    again = ui.work.describe("completed")
    assert again.run_id != ui.work.ids["completed"][1]
    assert ui.work.result("completed") == "Hello, Web UI"


def activity_commands(ui):
    def activity():
        return ui.work.describe("payment-1").raw_description.pending_activities[0]

    ui.follow(ui.workflow("payment-1", "pending-activities"))
    ui.see("BankUnreachable")
    ui.browser.click("button", "Pause")
    ui.browser.type("#activity-pause-reason", "the bank is closed")
    confirm(ui, "activity-pause-confirmation-modal")
    ui.check("activity-paused", "Paused", "Unpause")
    assert activity().paused
    ui.browser.click("button", "Unpause")
    confirm(ui, "activity-unpause-confirmation-modal")
    ui.browser.until(lambda: not activity().paused, "the activity goes on")
    ui.browser.until(lambda: ui.browser.find("button", "Reset"), "the button")
    ui.browser.click("main button", "Reset")
    confirm(ui, "activity-reset-confirmation-modal")
    ui.browser.until(lambda: activity().attempt <= 2, "the first attempt again")
    ui.check("activity-reset", "charge")


def batch(ui):
    ui.follow(f'{ui.workflows}?query=WorkflowId%20STARTS_WITH%20"batch-"')
    ui.see("batch-1", "2 Workflows")
    ui.browser.click("label[for=select-all-workflows], [data-testid=batch-actions-checkbox]")
    ui.browser.click("[data-testid=select-all-workflows]")
    ui.browser.click("[data-testid=bulk-terminate-button]")
    confirm(ui, "batch-terminate-confirmation")
    ui.check("batch-started", "processing in the background")
    for name in ["batch-1", "batch-2"]:
        ui.browser.until(lambda: ui.work.describe(name).status == Status.TERMINATED, f"the end of {name}")
    ui.follow(f"{ui.namespace}/batch-operations")
    ui.check("batch-operations", "Terminate", "Completed")
    ui.browser.click("table a")
    ui.check("batch-operation", "Terminate", "Completed", "2")


def schedules(ui):
    ui.follow(f"{ui.namespace}/schedules")
    ui.check("schedules", "2 Schedules", "every-hour", "paused", "Every 1 hour(s)")
    ui.follow(f"{ui.namespace}/schedules/paused")
    ui.check("schedule-paused", "holidays", "Unpause")
    ui.follow(f"{ui.namespace}/schedules/every-hour")
    ui.check("schedule", "fills the shelves", "1 Recent Run", "Completed", "by-every-hour")


def schedule_actions(ui):
    def schedule():
        return ui.work.call(ui.work.client.get_schedule_handle("every-hour").describe())

    ui.follow(f"{ui.namespace}/schedules/every-hour")
    ui.see("Recent Run")
    ui.browser.click("button", "Pause")
    ui.browser.type("#pause-reason", "stocktaking")
    ui.browser.shoot("dialog-pause-schedule")
    ui.browser.click("dialog [data-testid=confirm-modal-button]")
    ui.check("schedule-now-paused", "Unpause", "stocktaking")
    assert schedule().schedule.state.paused
    ui.browser.click("button", "Unpause")
    ui.browser.type("#pause-reason", "done")
    ui.browser.click("dialog [data-testid=confirm-modal-button]")
    ui.browser.until(lambda: not schedule().schedule.state.paused, "the schedule goes on")
    ui.browser.click("[aria-label='Schedule Actions'], #schedule-actions-menu-button")
    ui.browser.click("[data-testid=trigger-schedule]")
    ui.browser.click("dialog [data-testid=confirm-modal-button]")
    ui.browser.until(lambda: schedule().info.num_actions == 2, "the triggered run")
    ui.browser.until(lambda: not ui.browser.find("dialog"), "the dialog closes")
    ui.check("schedule-triggered", "every-hour")


def schedule_life(ui):
    """A schedule is created, edited and deleted."""
    ui.follow(f"{ui.namespace}/schedules/create")
    for field, text in {"name": "nightly", "type": "Hello", "workflow-id": "night", "task-queue": "orders"}.items():
        ui.browser.type(f"[data-testid=schedule-{field}-input]", text)
    ui.browser.type("[placeholder='* * * * *']", "0 3 * * *")
    ui.browser.click("[data-testid=create-schedule-button]")
    ui.check("schedule-created", "Schedules", "nightly")
    ui.follow(f"{ui.namespace}/schedules/nightly/edit")
    ui.see("nightly")
    ui.browser.type("[data-testid=schedule-type-input]", "Tick")
    ui.browser.click("[data-testid=create-schedule-button]")
    ui.browser.until(lambda: ui.browser.driver.current_url.endswith("/nightly"), "the way back")
    ui.check("schedule-edited", "nightly", "Tick")
    ui.browser.click("[aria-label='Schedule Actions'], #schedule-actions-menu-button")
    ui.browser.click("[data-testid=delete-schedule]")
    ui.browser.click("#delete-schedule-modal [data-testid=confirm-modal-button]")
    ui.check("schedule-deleted", "2 Schedules")


ALL = [
    start_workflow, signal, update, cancel, terminate, reset, activity_commands, batch, schedules, schedule_actions,
    schedule_life,
]
