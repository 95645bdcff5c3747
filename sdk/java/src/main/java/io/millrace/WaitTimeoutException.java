package io.millrace;

/** A job did not finish within the timeout of {@link Jobs#waitFor}. The job is not cancelled. */
public class WaitTimeoutException extends MillraceException {
  private static final long serialVersionUID = 1;

  WaitTimeoutException(String message) {
    super(Problem.local(message));
  }
}
