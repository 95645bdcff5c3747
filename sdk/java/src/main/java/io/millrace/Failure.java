package io.millrace;

import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.StringJoiner;
import java.util.function.Supplier;
import java.util.stream.Stream;

/** Why an attempt failed, within the broker's size limits. The cause and stack can be null. */
record Failure(String type, String summary, String cause, String stack, boolean isRetryable) {
  private static final int CHAIN_LENGTH_MAX = 50;

  /** Limits a message in a cause or stack, so that it leaves space for the following lines. */
  private static final int LINE_LENGTH_MAX = 1_000;

  Failure {
    type = truncate(type, 200);
    summary = truncate(summary, 4_000);
    cause = truncate(cause, 4_000);
    stack = truncate(stack, 8_000);
  }

  /** Describes a retryable failure that the worker detected. */
  static Failure of(String type, String message, StackTraceElement... frames) {
    String summary = type + ": " + message;
    String stack = frames.length == 0 ? null : summary + format(frames);
    return new Failure(type, summary, null, stack, true);
  }

  /** Describes an exception, even if its methods throw or its causes form a cycle. */
  static Failure of(Throwable thrown) {
    var causes = new StringJoiner("\n");
    var stack = new StringJoiner("\nCaused by: ");
    for (Throwable link : chainOf(thrown)) {
      String line = truncate(summarize(link), LINE_LENGTH_MAX).replaceAll("\\R", " ");
      stack.add(line + orElse(() -> format(link.getStackTrace()), ""));
      if (link != thrown) {
        causes.add(line);
      }
    }
    return new Failure(
        thrown.getClass().getName(),
        summarize(thrown),
        causes.length() == 0 ? null : causes.toString(),
        stack.toString(),
        !(thrown instanceof NonRetryableException));
  }

  /** Returns an exception, followed by its causes and suppressed exceptions, nearest first. */
  private static List<Throwable> chainOf(Throwable thrown) {
    List<Throwable> chain = new ArrayList<>(List.of(thrown));
    for (int index = 0; index < chain.size(); index++) {
      Throwable link = chain.get(index);
      Stream.concat(Stream.of(orElse(link::getCause, link)), Stream.of(link.getSuppressed()))
          .filter(next -> chain.stream().noneMatch(known -> known == next))
          .limit(CHAIN_LENGTH_MAX - chain.size())
          .forEach(chain::add);
    }
    return chain;
  }

  private static String summarize(Throwable thrown) {
    return orElse(thrown::toString, thrown.getClass().getName());
  }

  private static String format(StackTraceElement[] frames) {
    var lines = new StringBuilder();
    Stream.of(frames).forEach(frame -> lines.append("\n\tat ").append(frame));
    return lines.toString();
  }

  /** Calls a method that the application may have overridden. */
  private static <T> T orElse(Supplier<T> method, T fallback) {
    try {
      return Objects.requireNonNullElse(method.get(), fallback);
    } catch (Throwable broken) {
      return fallback;
    }
  }

  private static String truncate(String text, int lengthMax) {
    return text == null || text.length() <= lengthMax ? text : text.substring(0, lengthMax);
  }
}
