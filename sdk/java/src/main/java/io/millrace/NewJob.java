package io.millrace;

import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.List;
import java.util.Map;

/** A payload with options, for {@link Jobs#enqueue}. Immutable: each setter returns a copy. */
public final class NewJob extends Fields<NewJob> {
  private NewJob(Map<String, Object> values) {
    super(values, NewJob::new);
  }

  /** Creates a job from a value that Jackson can serialize, of up to 16 MiB by default. */
  public static NewJob of(Object payload) {
    return new NewJob(Collections.singletonMap("payload", payload));
  }

  /** Sets the kind of job, by which a worker selects one of its {@link JobHandlers}. */
  public NewJob name(String name) {
    return with("name", name);
  }

  /** Sets how long the job waits before a worker can take it. A negative delay counts as zero. */
  public NewJob delay(Duration delay) {
    return with("delay_ms", delay);
  }

  /** Sets when a worker can take the job, instead of a delay. A past time means now. */
  public NewJob runAt(Instant time) {
    return with("run_at", time);
  }

  /** Sets the priority, from -255 to 255. Workers take higher priorities first. Default: 0. */
  public NewJob priority(int priority) {
    return with("priority", priority);
  }

  /**
   * Sets an ID that prevents duplicates. If a job with this ID and name is unfinished, enqueueing
   * returns that job. To repeat a call safely, pass an idempotency key to {@link Jobs#enqueue}
   * instead.
   */
  public NewJob deduplicationId(Object id) {
    return with("deduplication_id", Arguments.key(id));
  }

  /**
   * Replaces a job with the same name and deduplication ID that is not running, or runs after one
   * that is.
   */
  public NewJob debounce() {
    return with("debounce", true);
  }

  /** Sets the maximum number of attempts, including the first. Default: the queue's setting. */
  public NewJob attempts(int count) {
    return withNested("retry", "attempts", count);
  }

  /**
   * Never starts the handler of this job twice, even after a crash: sets one attempt and no stalls.
   */
  public NewJob atMostOnce() {
    return attempts(1).withNested("retry", "stalls", 0);
  }

  /**
   * Sets the delay before the first retry. It doubles with each retry. Default: the queue's
   * setting.
   */
  public NewJob retryDelay(Duration delay) {
    return withNested("retry", "delay_ms", delay);
  }

  /** Sets the maximum delay between retries. Default: the queue's setting. */
  public NewJob retryDelayMax(Duration delay) {
    return withNested("retry", "delay_max_ms", delay);
  }

  /** Sets how long each attempt may run, up to 30 days. Default: the queue's timeout. */
  public NewJob timeout(Duration timeout) {
    return with("timeout_ms", timeout);
  }

  /** Sets the group, such as a customer. Groups take turns, and can have their own limits. */
  public NewJob group(Object group) {
    return with("group", Arguments.key(group));
  }

  /**
   * Sets up to 1,000 jobs of the same queue that must complete before this job starts.
   *
   * @param ids job IDs. In {@link Jobs#enqueueMany}, {@code #N} is the earlier job with index N.
   */
  public NewJob dependsOn(List<String> ids) {
    return with("depends_on", List.copyOf(ids));
  }
}
