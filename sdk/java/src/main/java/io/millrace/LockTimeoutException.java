package io.millrace;

/** Another client held the lock for the whole wait timeout. */
public class LockTimeoutException extends MillraceException {
  private static final long serialVersionUID = 1;

  LockTimeoutException(String message) {
    super(Problem.local(message));
  }
}
