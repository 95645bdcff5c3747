package io.millrace;

/** The name and value of a counter. */
public record Counter(String name, long value) {}
