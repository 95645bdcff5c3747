package io.millrace;

/** A lock was lost before its release. Another client may hold the lock now. */
public class LockLostException extends MillraceException {
  private static final long serialVersionUID = 1;

  LockLostException(String message) {
    super(Problem.local(message));
  }
}
