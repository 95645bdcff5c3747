package io.millrace;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.time.Duration;
import java.util.List;

/** The holders of a lock, oldest first, and the number of waiting requests. */
public record LockState(String name, List<Holder> holders, int waiting) {
  /** A holder of a lock, with its fencing token and the time until its lease expires. */
  public record Holder(
      String owner, String data, long token, @JsonProperty("expires_in_ms") Duration expiresIn) {}
}
