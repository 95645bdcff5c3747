package io.millrace;

/** A failed call. Subclasses identify the failures that callers usually handle. */
public class MillraceException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final int status;
  private final String type;

  MillraceException(Problem problem) {
    super(problem.detail());
    status = problem.status();
    type = problem.type();
  }

  /** Returns the HTTP status, or 0 if the failure has none. */
  public int status() {
    return status;
  }

  /** Returns the stable problem type, such as {@code queue-not-found}, or null if there is none. */
  public String type() {
    return type;
  }

  /** Returns the description of the failure. Its wording can change between releases. */
  public String detail() {
    return getMessage();
  }

  MillraceException causedBy(Throwable cause) {
    initCause(cause);
    return this;
  }

  /**
   * Returns whether a long-running call keeps trying. Only a rejection by a broker or the SDK ends
   * it.
   */
  boolean isTransient() {
    boolean isFromOtherServer = type == null && status != 0;
    return this instanceof UnavailableException
        || this instanceof QuotaExceededException
        || isFromOtherServer
        || status >= 500;
  }
}
