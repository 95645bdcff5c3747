package io.millrace;

/**
 * A handler must stop: its lease was lost, its job was cancelled or timed out, or its worker
 * stopped.
 */
public class LeaseLostException extends MillraceException {
  private static final long serialVersionUID = 1;

  LeaseLostException(String message) {
    super(Problem.local(message));
  }
}
