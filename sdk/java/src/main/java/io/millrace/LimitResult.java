package io.millrace;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.time.Duration;

/**
 * The result of a rate limit check.
 *
 * @param remaining the units of quota that the key has left
 * @param reset the time until the remaining quota next increases
 * @param retryAfter the time until the same check can succeed: zero if allowed, null if never
 * @param lease the slot to pass to {@link Limits#release}, or null unless this is a concurrency
 *     limit
 * @param error why the broker allowed the check without evaluating it, or null
 */
public record LimitResult(
    boolean allowed,
    long limit,
    long remaining,
    @JsonProperty("reset_ms") Duration reset,
    @JsonProperty("retry_after_ms") Duration retryAfter,
    String lease,
    String error) {}
