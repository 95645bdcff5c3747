package io.millrace;

/**
 * The thread was interrupted during a call, and its interrupt status is still set. A change may
 * have been applied.
 */
public class CallInterruptedException extends MillraceException {
  private static final long serialVersionUID = 1;

  CallInterruptedException(String message) {
    super(Problem.local(message));
  }
}
