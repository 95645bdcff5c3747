package io.millrace;

import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * One-off jobs. A call throws {@link QueueNotFoundException} for an unknown queue, and {@link
 * NotFoundException} for a job that is unknown or no longer retained.
 */
public final class Jobs {
  private static final int PARALLEL_READS_MAX = 8;

  private record Batch(List<EnqueuedJob> jobs) {}

  private record BulkStep(long changed, long skipped, String next, String selection) {}

  private final Transport transport;
  private final HeldLock fence;

  Jobs(Transport transport, HeldLock fence) {
    this.transport = transport;
    this.fence = fence;
  }

  /**
   * Returns these calls with a lock's fencing token. A change throws {@link ConflictException} if
   * the token is stale.
   */
  public Jobs fencedBy(HeldLock lock) {
    return new Jobs(transport, Objects.requireNonNull(lock));
  }

  /**
   * Stores a job durably. A retried call adds the job once.
   *
   * @param job a payload that Jackson can serialize, or a {@link NewJob} with a payload and options
   * @throws PayloadTooLargeException if the payload exceeds the broker's limit, 16 MiB by default
   */
  public EnqueuedJob enqueue(String queue, Object job) {
    return enqueue(queue, job, null);
  }

  /** Stores a job once, even if you repeat the call with the same queue and key within 24 hours. */
  public EnqueuedJob enqueue(String queue, Object job, Object idempotencyKey) {
    Call call =
        call("POST", "/v1/queues/%s/jobs", queue)
            .withKey(Arguments.keyHeader("job", queue, idempotencyKey));
    return TraceSpan.traced(
        queue,
        span -> {
          var enqueued = call.body(fieldsOf(job, span.jobFields())).read(EnqueuedJob.class);
          span.setJobId(enqueued.id());
          return enqueued;
        });
  }

  /**
   * Stores up to 1,000 jobs atomically, and returns them in the same order.
   *
   * @param jobs payloads, or {@link NewJob} values
   * @throws PayloadTooLargeException if the payloads together exceed the broker's limit
   */
  public List<EnqueuedJob> enqueueMany(String queue, List<?> jobs) {
    return enqueueMany(queue, jobs, null);
  }

  /** Stores jobs once, even if you repeat the call with the same queue and key within 24 hours. */
  public List<EnqueuedJob> enqueueMany(String queue, List<?> jobs, Object idempotencyKey) {
    if (jobs.isEmpty()) {
      return List.of();
    }
    Call call =
        call("POST", "/v1/queues/%s/job-batches", queue)
            .withKey(Arguments.keyHeader("job", queue, idempotencyKey));
    return TraceSpan.traced(
        queue,
        span -> {
          span.setBatchSize(jobs.size());
          Map<String, String> trace = span.jobFields();
          var fields = jobs.stream().map(job -> fieldsOf(job, trace)).toList();
          return call.body(Map.of("jobs", fields)).read(Batch.class).jobs();
        });
  }

  /** Returns a job with its payload, outcome and attempts. */
  public Job get(String queue, String id) {
    return call("GET", "/v1/queues/%s/jobs/%s", queue, id).read(Job.class);
  }

  /** Returns all jobs of a queue, newest first. */
  public Stream<ListedJob> list(String queue) {
    return list(queue, JobFilter.all());
  }

  /** Returns the jobs of a queue that are in one state, newest first. */
  public Stream<ListedJob> list(String queue, JobState state) {
    return list(queue, JobFilter.all().state(state));
  }

  /** Returns the jobs of a queue that match a filter, newest first. */
  public Stream<ListedJob> list(String queue, JobFilter filter) {
    Call call = call("GET", "/v1/queues/%s/jobs", queue);
    filter.values.forEach(
        (field, value) -> {
          if (!field.equals("dry_run")) {
            call.query(field, value);
          }
        });
    return call.list("jobs", ListedJob.class);
  }

  /** Returns the latest job with a deduplication ID, whatever its name. */
  public Optional<Job> find(String queue, Object deduplicationId) {
    return find(queue, JobFilter.all().deduplicationId(deduplicationId));
  }

  /** Returns the latest job with a deduplication ID and a name, which is empty for no name. */
  public Optional<Job> find(String queue, Object deduplicationId, String name) {
    return find(queue, JobFilter.all().deduplicationId(deduplicationId).name(name));
  }

  private Optional<Job> find(String queue, JobFilter filter) {
    var latest = list(queue, filter).findFirst();
    try {
      return latest.map(job -> get(queue, job.id()));
    } catch (NotFoundException deleted) {
      return Optional.empty();
    }
  }

  /**
   * Atomically cancels the unfinished jobs with a deduplication ID, whatever their names. Returns
   * whether there were any.
   */
  public boolean cancelByDeduplicationId(String queue, Object deduplicationId) {
    return cancelMany(queue, JobFilter.all().deduplicationId(deduplicationId)).changed() > 0;
  }

  /** Cancels only the jobs with this name, which is empty for no name. */
  public boolean cancelByDeduplicationId(String queue, Object deduplicationId, String name) {
    return cancelMany(queue, JobFilter.all().deduplicationId(deduplicationId).name(name)).changed()
        > 0;
  }

  /**
   * Cancels a job. A running handler is interrupted at its next lease renewal.
   *
   * @throws ConflictException if the job has finished
   */
  public JobSummary cancel(String queue, String id) {
    return call("POST", "/v1/queues/%s/jobs/%s/cancel", queue, id).read(JobSummary.class);
  }

  /**
   * Returns a failed or cancelled job to its queue.
   *
   * @throws ConflictException if the job is in another state
   */
  public JobSummary retry(String queue, String id) {
    return call("POST", "/v1/queues/%s/jobs/%s/retry", queue, id).read(JobSummary.class);
  }

  /**
   * Ends the delay, retry backoff or snooze of a job.
   *
   * @throws ConflictException if the job is not delayed
   */
  public JobSummary promote(String queue, String id) {
    return call("POST", "/v1/queues/%s/jobs/%s/promote", queue, id).read(JobSummary.class);
  }

  /** Deletes a job in any state. Its worker loses the lease, and jobs that wait for it fail. */
  public void delete(String queue, String id) {
    call("DELETE", "/v1/queues/%s/jobs/%s", queue, id).send();
  }

  /**
   * Returns the failed jobs that match a filter to their queue. With the state {@code CANCELLED},
   * it selects those instead.
   */
  public BulkResult retryMany(String queue, JobFilter filter) {
    return changeMany("retry", queue, filter);
  }

  /** Cancels the unfinished jobs that match a filter. */
  public BulkResult cancelMany(String queue, JobFilter filter) {
    return changeMany("cancel", queue, filter);
  }

  /** Makes the delayed jobs that match a filter available to workers now. */
  public BulkResult promoteMany(String queue, JobFilter filter) {
    return changeMany("promote", queue, filter);
  }

  /**
   * Deletes the jobs that match a filter. Without a state, that includes waiting and running jobs.
   */
  public BulkResult deleteMany(String queue, JobFilter filter) {
    return changeMany("delete", queue, filter);
  }

  /**
   * Polls a job until it has completed, failed or been cancelled, and returns it. For 10 s after
   * the job's end, that works even if retention has removed it.
   *
   * @throws WaitTimeoutException if the job is unfinished after the timeout
   */
  public Job waitFor(String queue, String id, Duration timeout) {
    var deadline = Deadline.after(timeout);
    var backoff = new Backoff();
    while (true) {
      try {
        Job job =
            call("GET", "/v1/queues/%s/jobs/%s", queue, id)
                .query("include_expired", true)
                .requiring("state")
                .read(Job.class);
        if (job.state() != null && job.state().isFinished()) {
          return job;
        }
        if (deadline.hasPassed()) {
          throw new WaitTimeoutException(
              "job %s is still %s after %d ms".formatted(id, job.state(), timeout.toMillis()));
        }
      } catch (MillraceException failure) {
        if (!failure.isTransient() || deadline.hasPassed()) {
          throw failure;
        }
      }
      Threads.sleep(Deadline.min(backoff.next(), deadline.remaining()));
    }
  }

  /**
   * Configures a worker that passes all jobs of a queue to one handler. Call {@link
   * Worker.Builder#start} to run it.
   *
   * @param payloadType the class of the payloads, or {@link Json} to convert them yourself. A
   *     payload that does not fit fails its attempt.
   */
  public <P> Worker.Builder worker(String queue, Class<P> payloadType, JobHandler<P> handler) {
    var typed = new TypedHandler<>(payloadType, handler);
    return workerFor(queue, null, name -> typed);
  }

  /**
   * Configures a worker with one handler per job name. Jobs with other names wait for another
   * worker, and use no attempt.
   */
  public Worker.Builder worker(String queue, JobHandlers handlers) {
    return workerFor(queue, handlers.byName.keySet(), handlers.byName::get);
  }

  private Worker.Builder workerFor(
      String queue, Set<String> names, Function<String, TypedHandler<?>> handlerOf) {
    return new Worker.Builder(
        transport,
        queue,
        names,
        (attempt, hook) -> {
          String name = Objects.requireNonNullElse(attempt.job.name(), "");
          List<String> ids = Objects.requireNonNullElse(attempt.job.dependsOn(), List.of());
          return handlerOf.apply(name).handle(attempt, hook, () -> resultsOf(queue, ids));
        });
  }

  /** Runs the steps of a bulk action, each of which is atomic. */
  private BulkResult changeMany(String action, String queue, JobFilter filter) {
    Arguments.require(
        filter != null, "a bulk action needs a filter: use JobFilter.all() for all jobs");
    filter.values.forEach(Arguments::requireFilter);
    var total = new BulkResult(0, 0);
    for (String cursor = ""; cursor != null; ) {
      var body = filter.with("action", action).with("cursor", cursor).values;
      var step = call("POST", "/v1/queues/%s/job-actions", queue).body(body).read(BulkStep.class);
      total =
          new BulkResult(
              total.changed() + step.changed(),
              total.skipped() + step.skipped(),
              total.selection() == null ? step.selection() : total.selection());
      cursor = step.next();
    }
    return total;
  }

  private List<Json> resultsOf(String queue, List<String> ids) {
    List<Json> results = new ArrayList<>();
    while (results.size() < ids.size()) {
      ids
          .subList(results.size(), Math.min(ids.size(), results.size() + PARALLEL_READS_MAX))
          .stream()
          .map(id -> Threads.BACKGROUND.submit(() -> get(queue, id).result()))
          .toList()
          .forEach(read -> results.add(Threads.await(read)));
    }
    return results;
  }

  private Map<String, Object> fieldsOf(Object value, Map<String, String> trace) {
    NewJob job = value instanceof NewJob withOptions ? withOptions : NewJob.of(value);
    Map<String, Object> fields = new LinkedHashMap<>(job.values);
    fields.put("payload", transport.codec.writeValue("payload", job.values.get("payload")));
    fields.putAll(trace);
    return fields;
  }

  private Call call(String method, String path, String... names) {
    return transport.call(method, path, names).fencedBy(fence);
  }
}
