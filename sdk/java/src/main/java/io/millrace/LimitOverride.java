package io.millrace;

/**
 * The limit of one key, which replaces that of its rate limit.
 *
 * @param burst the key's own burst, or null if it is in proportion to {@code limit}
 * @param expiresAtMs when the override is deleted, in epoch milliseconds, or null if it is
 *     permanent
 */
public record LimitOverride(String key, long limit, Integer burst, Long expiresAtMs) {}
