package io.millrace;

/** What a handler has reported so far. A field is null until the handler sets it. */
record Progress(Double percent, String log) {
  static final Progress NONE = new Progress(null, null);
  private static final int LOG_LENGTH_MAX = 4_000;

  Progress withPercent(double value) {
    return Double.isNaN(value) ? this : new Progress(Math.max(0, Math.min(100, value)), log);
  }

  Progress withLine(String line) {
    String lines = log == null ? String.valueOf(line) : log + "\n" + line;
    return new Progress(percent, lines.substring(Math.max(0, lines.length() - LOG_LENGTH_MAX)));
  }
}
