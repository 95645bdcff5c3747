package io.millrace;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

class LeaseTest {
  private final Lease lease = new Lease(Duration.ofHours(1), System.nanoTime());

  @Test
  void clearsItsOwnInterrupt() {
    lease.attach();
    lease.lose("lost");
    assertTrue(Thread.currentThread().isInterrupted());
    lease.detach();
    assertFalse(Thread.interrupted());
  }

  @Test
  void keepsAnEarlierInterrupt() {
    lease.attach();
    Thread.currentThread().interrupt();
    lease.lose("lost");
    lease.detach();
    assertTrue(Thread.interrupted());
  }

  @Test
  void doesNotInterruptAfterTheWorkHasEnded() {
    lease.attach();
    lease.detach();
    lease.lose("lost");
    assertFalse(Thread.interrupted());
  }

  @Test
  void isLostBeforeTheBrokerCanExpireItAndStaysLost() {
    var old = new Lease(Duration.ofHours(1), System.nanoTime() - TimeUnit.MINUTES.toNanos(46));
    assertTrue(old.isLost());
    old.renewed(System.nanoTime());
    assertTrue(old.isLost());
  }
}
