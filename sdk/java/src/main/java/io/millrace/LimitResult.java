package io.millrace;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.time.Duration;
import java.util.Map;
import java.util.Objects;

/**
 * The result of a rate limit check.
 *
 * @param remaining the units of quota that the key has left
 * @param reset the time until the remaining quota next increases
 * @param retryAfter the time until the same check can succeed: zero if allowed, null if never
 * @param lease the slot to pass to {@link Limits#release}, or null unless this is a concurrency
 *     limit
 * @param error why the broker could not evaluate the check, or null. If it is set, {@code allowed}
 *     follows the limit's {@code on_error}.
 * @param headers the RateLimit, RateLimit-Policy and Retry-After headers for your own response
 */
public record LimitResult(
    boolean allowed,
    long limit,
    long remaining,
    @JsonProperty("reset_ms") Duration reset,
    @JsonProperty("retry_after_ms") Duration retryAfter,
    String lease,
    String error,
    Map<String, String> headers) {
  /** Replaces absent headers with an empty map. */
  public LimitResult {
    headers = Objects.requireNonNullElse(headers, Map.of());
  }
}
