package io.millrace;

import java.time.Duration;

/** Checks of arguments that the broker never sees, or sees only later from a background thread. */
final class Arguments {
  private Arguments() {}

  static MillraceException invalid(String message) {
    return new InvalidRequestException(Problem.local(message));
  }

  static void require(boolean condition, String message) {
    if (!condition) {
      throw invalid(message);
    }
  }

  static Duration duration(String name, Duration value, Duration min) {
    require(
        value.compareTo(min) >= 0 && value.compareTo(Duration.ofDays(1)) <= 0,
        "%s must be from %d ms to 1 day, but is %s".formatted(name, min.toMillis(), value));
    return value;
  }
}
