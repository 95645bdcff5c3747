/** Matches conventional dead-letter topic names: orders.dlq, orders-dlq, orders.DLT, orders-dlt, dlq.orders. */
export const DEAD_LETTER_TOPIC_NAME = /^dlq\.|[.-](?:dlq|dlt)$/i

/**
 * Returns the ID of the consumer group whose committed offsets track the redrive progress of a dead-letter
 * topic.
 */
export function redriveGroupId(topic: string): string {
  return `${topic}.redrive`
}
