package io.millrace;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.annotation.JsonRawValue;
import com.fasterxml.jackson.annotation.JsonValue;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.UUID;

/**
 * The requests of one worker. Sending the same call again is safe, and returns the same leases.
 *
 * @param names the job names that the worker takes, or null for all jobs
 */
record WorkerApi(
    Transport transport, String queue, String owner, Set<String> names, Duration lease) {
  static final int BATCH_JOBS_MAX = 1_000;
  private static final Duration POLL_WAIT_MAX = Duration.ofSeconds(10);

  record LeasedJob(
      String id,
      String name,
      long token,
      int attempt,
      int maxAttempts,
      boolean lastAttempt,
      boolean atMostOnce,
      Instant enqueuedAt,
      Json payload,
      String group,
      List<String> dependsOn,
      @JsonProperty("timeout_ms") Duration timeout,
      String traceparent,
      String tracestate,
      String scheduleId,
      Instant scheduledFor,
      String runId) {}

  record Result(String status) {}

  /** The response to a take, which has no results, or to reports. */
  record Reply(List<Result> results, List<LeasedJob> jobs) {}

  /** A serialized report on one job. */
  record Report(@JsonValue @JsonRawValue String json) {
    static Report renew(LeasedJob job, Progress progress) {
      return of(job, "renew", progress, Map.of());
    }

    /** Returns a job whose handler has not started, or has asked to run again. */
    static Report release(LeasedJob job, Duration delay) {
      var details = Map.of("delay_ms", delay.toMillis(), "safe_to_repeat", true);
      return of(job, "release", Progress.NONE, details);
    }

    /** Returns a job whose handler was interrupted. The broker fails it if it is at-most-once. */
    static Report interrupt(LeasedJob job) {
      return of(job, "release", Progress.NONE, Map.of());
    }

    static Report abandon(LeasedJob job, Progress progress) {
      return of(job, "abandon", progress, Map.of());
    }

    static Report complete(LeasedJob job, Json result, Progress progress) {
      return of(job, "complete", progress, Map.of("result", result));
    }

    static Report completeWithoutResult(LeasedJob job, Failure reason, Progress progress) {
      return of(job, "complete", progress, Map.of("error", reason.summary()));
    }

    static Report fail(LeasedJob job, Failure failure, Progress progress) {
      Map<String, Object> details = new HashMap<>();
      details.put("error", failure.summary());
      details.put("error_type", failure.type());
      details.put("error_cause", failure.cause());
      details.put("error_stack", failure.stack());
      details.put("retryable", failure.isRetryable());
      return of(job, "fail", progress, details);
    }

    private static Report of(
        LeasedJob job, String action, Progress progress, Map<String, ?> details) {
      Map<String, Object> fields = new HashMap<>(details);
      fields.put("id", job.id());
      fields.put("token", job.token());
      fields.put("action", action);
      fields.put("progress", progress.percent());
      fields.put("log", progress.log());
      fields.values().removeIf(Objects::isNull);
      return new Report(Codec.writeJobsBody(fields));
    }

    int bytes() {
      return json.getBytes(UTF_8).length;
    }
  }

  /**
   * Waits for jobs. Leases count from the start of the wait, so it ends before a renewal is due.
   */
  Call poll(UUID requestId, int jobCount) {
    return take(requestId, jobCount, Deadline.min(lease.dividedBy(4), POLL_WAIT_MAX));
  }

  Call take(UUID requestId, int jobCount, Duration wait) {
    Map<String, Object> body = takeFields(requestId, jobCount);
    body.put("wait_ms", wait.toMillis());
    return post("/v1/queues/%s/take", body).longPoll(wait);
  }

  /** Sends reports, and takes up to {@code jobCount} more jobs. */
  Call report(List<Report> reports, int jobCount) {
    return post(
        "/v1/queues/%s/reports",
        jobCount == 0
            ? Map.of("reports", reports)
            : Map.of("reports", reports, "take", takeFields(UUID.randomUUID(), jobCount)));
  }

  Call renew(List<Report> renewals) {
    return report(renewals, 0).attemptWithin(Lease.renewalTimeout(lease)).singlePass();
  }

  private Map<String, Object> takeFields(UUID requestId, int jobCount) {
    Map<String, Object> fields = new HashMap<>();
    fields.put("request_id", requestId);
    fields.put("owner", owner);
    fields.put("lease_ms", lease.toMillis());
    fields.put("max_jobs", jobCount);
    if (names != null) {
      fields.put("names", names);
    }
    return fields;
  }

  private Call post(String path, Map<String, ?> body) {
    return transport
        .call("POST", path, queue)
        .body(body)
        .requiring("jobs")
        .repeat(Call.Repeat.FREELY)
        .attemptWithin(lease.dividedBy(3));
  }
}
