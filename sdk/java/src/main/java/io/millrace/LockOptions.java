package io.millrace;

import java.time.Duration;
import java.util.Map;

/** How to acquire a lock. Immutable: each setter returns a copy. */
public final class LockOptions extends Fields<LockOptions> {
  private LockOptions(Map<String, Object> values) {
    super(values, LockOptions::new);
  }

  /** Returns the options for an exclusive lock with a TTL of 30 s and no wait timeout. */
  public static LockOptions defaults() {
    return new LockOptions(Map.of())
        .owner(Millrace.processName())
        .ttl(Duration.ofSeconds(30))
        .waitTimeout(Deadline.FOREVER);
  }

  /** Sets the holder's name, which other clients see. Default: the process ID, host name and a random suffix. */
  public LockOptions owner(String name) {
    return with("owner", name);
  }

  /** Sets up to 1,000 characters for other clients to read, such as the leader's address. */
  public LockOptions data(String data) {
    return with("data", data);
  }

  /** Sets how long the lock stays held if this process dies: 1 s to 1 day. Default: 30 s. */
  public LockOptions ttl(Duration ttl) {
    return with("ttl_ms", ttl);
  }

  /** Sets how long to wait for a held lock. Default: no limit. */
  public LockOptions waitTimeout(Duration timeout) {
    return with("wait_ms", timeout);
  }

  /** Sets the maximum number of holders. More than 1 makes a semaphore. Default: 1. */
  public LockOptions limit(int holderCount) {
    return with("limit", holderCount);
  }

  /** Sets how long the lock stays unavailable after it expires. Default: zero. */
  public LockOptions delay(Duration delay) {
    return with("delay_ms", delay);
  }

  Duration ttl() {
    return duration("ttl_ms");
  }

  Duration waitTimeout() {
    return duration("wait_ms");
  }

  private Duration duration(String field) {
    return Duration.ofMillis(((Number) values.get(field)).longValue());
  }
}
