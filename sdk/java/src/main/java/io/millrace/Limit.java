package io.millrace;

/**
 * A stored rate limit. A setting that has its default is null.
 *
 * @param window a duration such as {@code 1m}, or a calendar unit such as {@code day}
 */
public record Limit(
    String name,
    long limit,
    String window,
    Algorithm algorithm,
    Integer burst,
    boolean shadow,
    Counts counts) {
  /** How a limit counts usage. */
  public enum Algorithm {
    TOKEN_BUCKET,
    LEAKY_BUCKET,
    GCRA,
    FIXED_WINDOW,
    SLIDING_WINDOW,
    SLIDING_COUNTER,
    SLIDING_LOG,
    CONCURRENCY
  }

  /** The numbers of allowed checks, rejected checks and tracked keys. */
  public record Counts(long allowed, long rejected, long keys) {}
}
