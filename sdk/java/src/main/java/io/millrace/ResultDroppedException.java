package io.millrace;

/** A job completed, but its result was too large, had no JSON form, or did not fit on the disk. */
public class ResultDroppedException extends MillraceException {
  private static final long serialVersionUID = 1;

  ResultDroppedException(String message) {
    super(Problem.local(message));
  }
}
