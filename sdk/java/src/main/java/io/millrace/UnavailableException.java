package io.millrace;

/**
 * No broker handled the call in time. The message names each URL and its failure. A change may
 * still have been applied.
 */
public class UnavailableException extends MillraceException {
  private static final long serialVersionUID = 1;

  UnavailableException(Problem problem) {
    super(problem);
  }
}
