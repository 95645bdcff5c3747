package io.millrace;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.util.Collections;
import org.junit.jupiter.api.Test;

class FailureTest {
  @Test
  void listsEachCauseAndSuppressedExceptionOnce() {
    var cause = new IOException("two\nlines");
    var thrown = new IllegalStateException("boom", cause);
    cause.initCause(thrown);
    thrown.addSuppressed(new Error("closing"));
    assertEquals(
        "java.io.IOException: two lines\njava.lang.Error: closing", Failure.of(thrown).cause());
  }

  @Test
  void keepsTheNearestFramesOfAHugeException() {
    var thrown = new Error("x".repeat(1_000_000));
    var frames =
        Collections.nCopies(1_000, new StackTraceElement("App", "outer", null, 1))
            .toArray(StackTraceElement[]::new);
    frames[0] = new StackTraceElement("App", "inner", null, 1);
    thrown.setStackTrace(frames);
    var failure = Failure.of(thrown);
    assertEquals(4_000, failure.summary().length());
    assertEquals(8_000, failure.stack().length());
    assertTrue(failure.stack().contains("App.inner"));
  }
}
