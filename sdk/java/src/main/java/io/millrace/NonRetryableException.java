package io.millrace;

/** Thrown by a job handler to fail its job permanently, even if attempts remain. */
public class NonRetryableException extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** Creates an exception whose message is stored in the job's error. */
  public NonRetryableException(String message) {
    super(message);
  }

  /** Creates an exception with a cause, which is stored with the attempt. */
  public NonRetryableException(String message, Throwable cause) {
    super(message, cause);
  }
}
