package io.millrace;

import java.util.stream.Stream;

/** Cron schedules. A call that names an unknown schedule throws {@link NotFoundException}. */
public final class Schedules {
  private record Triggered(String runId) {}

  private final Transport transport;

  Schedules(Transport transport) {
    this.transport = transport;
  }

  /**
   * Creates a schedule, or changes the given settings. An unknown queue throws {@link
   * ConflictException}.
   */
  public Schedule set(String id, ScheduleDefinition definition) {
    return transport
        .call("PATCH", "/v1/schedules/%s", id)
        .body(definition.body(transport.codec))
        .read(Schedule.class);
  }

  /** Like {@link #set}, but the settings that you omit return to their defaults. */
  public Schedule replace(String id, ScheduleDefinition definition) {
    return transport
        .call("PUT", "/v1/schedules/%s", id)
        .body(definition.body(transport.codec))
        .read(Schedule.class);
  }

  /** Returns a schedule with its state. */
  public Schedule get(String id) {
    return transport.call("GET", "/v1/schedules/%s", id).read(Schedule.class);
  }

  /** Returns the schedules that you may describe, sorted by name. */
  public Stream<Schedule> list() {
    return transport.call("GET", "/v1/schedules").list("schedules", Schedule.class);
  }

  /** Deletes a schedule and cancels its unfinished runs. */
  public void delete(String id) {
    transport.call("DELETE", "/v1/schedules/%s", id).send();
  }

  /** Stops a schedule from firing until you resume it. */
  public Schedule pause(String id) {
    return transport.call("POST", "/v1/schedules/%s/pause", id).read(Schedule.class);
  }

  /** Resumes a schedule. Runs that were due during the pause are skipped. */
  public Schedule resume(String id) {
    return transport.call("POST", "/v1/schedules/%s/resume", id).read(Schedule.class);
  }

  /** Starts one extra run, even if the schedule is paused, and returns the ID of the run. */
  public String trigger(String id) {
    return transport.call("POST", "/v1/schedules/%s/trigger", id).read(Triggered.class).runId();
  }

  /** Returns the last 10 runs and all unfinished runs of a schedule, newest first. */
  public Stream<Schedule.Run> runs(String id) {
    return transport.call("GET", "/v1/runs").query("schedule", id).list("runs", Schedule.Run.class);
  }
}
