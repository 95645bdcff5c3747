package io.millrace;

import java.time.Instant;
import java.util.List;
import java.util.Map;

/** The records that a webhook delivers again. Immutable: each setter returns a copy. */
public final class Replay extends Fields<Replay> {
  private Replay(Map<String, Object> values) {
    super(values, Replay::new);
  }

  /** Selects the records from a time, inclusive. */
  public static Replay since(Instant start) {
    return new Replay(Map.of()).with("since", start);
  }

  /** Selects the records that were dead-lettered, or whose latest attempt failed. */
  public static Replay failed() {
    return new Replay(Map.of()).with("status", "failed");
  }

  /** Selects records by the message IDs of their delivery attempts. */
  public static Replay messages(String... ids) {
    return new Replay(Map.of()).with("messages", List.of(ids));
  }

  /** Ends the selection at a time, exclusive. */
  public Replay until(Instant end) {
    return with("until", end);
  }

  /** Restricts the selection to one topic. */
  public Replay topic(String name) {
    return with("topic", name);
  }
}
