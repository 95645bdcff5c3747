package io.millrace;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.time.Duration;

/**
 * The retry policy of a queue or job. A setting that has its default is null.
 *
 * @param attempts the maximum number of attempts, including the first
 * @param delay the delay before the first retry, which doubles up to {@code delayMax}
 * @param jitter the largest fraction by which a delay is shortened at random
 * @param stalls how often a lease can expire without using an attempt
 */
public record Retry(
    Integer attempts,
    @JsonProperty("delay_ms") Duration delay,
    @JsonProperty("delay_max_ms") Duration delayMax,
    Double jitter,
    Integer stalls) {}
