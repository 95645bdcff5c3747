package io.millrace;

import static io.millrace.FakeBroker.inBackground;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
class LocksTest {
  private static final LockOptions OPTIONS = LockOptions.defaults().ttl(Duration.ofHours(1));

  @AutoClose private final FakeBroker broker = new FakeBroker();
  private final Locks locks = broker.client.locks();

  @Test
  void releasesALockThatIsGrantedAfterAnInterrupt() throws Exception {
    Thread.currentThread().interrupt();
    assertThrows(CallInterruptedException.class, () -> locks.acquire("report", OPTIONS));
    assertTrue(Thread.interrupted());
    broker.next().respond(200, "{'token':7}");
    assertEquals("token=7", broker.next().respond(200, "{}").exchange().getRequestURI().getQuery());
  }

  @Test
  void waitsThroughAnOutageWithoutAnIdempotencyKey() throws Exception {
    var lock = inBackground(() -> locks.withLock("report", OPTIONS, HeldLock::token));
    assertNotNull(broker.next().reject(409, "lock-held").idempotencyKey());
    broker.next().reject(503, "not-ready");
    assertNull(broker.next().respond(200, "{'token':7}").idempotencyKey());
    broker.next().respond(200, "{}");
    assertEquals(7, lock.get());
  }

  @Test
  void reportsALossThatOnlyTheReleaseReveals() throws Exception {
    var result = inBackground(() -> locks.withLock("report", OPTIONS, HeldLock::token));
    broker.next().respond(200, "{'token':7}");
    broker.next().reject(409, "lock-lost");
    assertThrows(LockLostException.class, () -> Threads.await(result));
  }

  @Test
  void losesItsLocksWhenTheClientCloses() {
    inBackground(() -> broker.next().respond(200, "{'token':7}"));
    HeldLock lock = locks.acquire("report", OPTIONS);
    broker.client.close();
    assertTrue(Thread.currentThread().isInterrupted());
    assertThrows(LockLostException.class, lock::close);
    assertFalse(Thread.interrupted());
  }
}
