package io.millrace;

import java.util.stream.Stream;

/** Job queues. A call that names an unknown queue throws {@link QueueNotFoundException}. */
public final class Queues {
  private final Transport transport;

  Queues(Transport transport) {
    this.transport = transport;
  }

  /** Creates a queue with default settings, unless it exists. */
  public JobQueue set(String name) {
    return set(name, QueueSettings.defaults());
  }

  /** Creates a queue, or changes the given settings. */
  public JobQueue set(String name, QueueSettings settings) {
    return transport
        .call("PATCH", "/v1/queues/%s", name)
        .body(settings.values)
        .read(JobQueue.class);
  }

  /** Like {@link #set}, but the settings that you omit return to their defaults. */
  public JobQueue replace(String name, QueueSettings settings) {
    return transport.call("PUT", "/v1/queues/%s", name).body(settings.values).read(JobQueue.class);
  }

  /** Returns a queue with its job counts. */
  public JobQueue get(String name) {
    return transport.call("GET", "/v1/queues/%s", name).read(JobQueue.class);
  }

  /** Returns the queues that you may describe, sorted by name. */
  public Stream<JobQueue> list() {
    return transport.call("GET", "/v1/queues").list("queues", JobQueue.class);
  }

  /** Stops starting jobs. Running jobs continue, and you can still enqueue. */
  public JobQueue pause(String name) {
    return transport.call("POST", "/v1/queues/%s/pause", name).read(JobQueue.class);
  }

  /** Lets the jobs of a paused queue start again. */
  public JobQueue resume(String name) {
    return transport.call("POST", "/v1/queues/%s/resume", name).read(JobQueue.class);
  }

  /** Deletes a queue and all its jobs. */
  public void delete(String name) {
    transport.call("DELETE", "/v1/queues/%s", name).send();
  }
}
