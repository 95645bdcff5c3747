package io.millrace;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Instant;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class TestJobTest {
  @Test
  void keepsTheAttemptLimitAndTheLastAttemptConsistent() {
    var job = TestJob.of(1);
    var jobs =
        Stream.of(
            job,
            job.withAttempt(3),
            job.asLastAttempt().withAttempt(5),
            job.withMaxAttempts(2).withAttempt(2));
    assertEquals(
        List.of("3 false", "4 false", "5 true", "2 true"),
        jobs.map(each -> each.maxAttempts() + " " + each.isLastAttempt()).toList());
  }

  @Test
  void keepsTheEnqueueTimeInCopies() {
    var job = TestJob.of(1);
    assertEquals(job.enqueuedAt(), job.withName("a").enqueuedAt());
    assertEquals(Instant.EPOCH, job.withEnqueuedAt(Instant.EPOCH).withGroup(1).enqueuedAt());
  }
}
