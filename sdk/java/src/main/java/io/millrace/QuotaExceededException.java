package io.millrace;

/** The user reached a cap, a client quota or their share of the memory budget. */
public class QuotaExceededException extends MillraceException {
  private static final long serialVersionUID = 1;

  QuotaExceededException(Problem problem) {
    super(problem);
  }
}
