/**
 * The maximum total of topics and partitions in one admin request. It exceeds the default of
 * `max.broker.partitions`.
 */
export const REQUESTED_PARTITIONS_MAX = 100_000

/** The maximum number of config resources that one request may alter, and of features that it may update. */
export const REQUESTED_RESOURCES_MAX = 5000

/** The maximum number of configs of one resource that a request may alter. */
export const CONFIG_CHANGES_PER_RESOURCE_MAX = 1000

/**
 * Returns an error message if a request lists more than `REQUESTED_PARTITIONS_MAX` topics and partitions, or
 * else null.
 */
export function partitionLimitError(
  topics: readonly { readonly partitions: readonly unknown[] }[],
): string | null {
  const count = topics.reduce((sum, { partitions }) => sum + partitions.length, topics.length)
  return count > REQUESTED_PARTITIONS_MAX
    ? `A request can contain at most ${REQUESTED_PARTITIONS_MAX} topics and partitions`
    : null
}
