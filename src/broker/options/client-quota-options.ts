import { double } from '../../base/options.ts'

const validatePositive = (text: string): string | null =>
  Number(text) > 0 ? null : 'Value must be greater than 0'

/**
 * The client quota keys: Kafka's (KIP-13, KIP-124, KIP-599, KIP-612) and Millrace's cluster-wide byte rates.
 * The quota for IP addresses comes last.
 */
export const clientQuotaOptions = {
  producer_byte_rate: double(null, 'Maximum produce rate, in bytes per second.', { check: validatePositive }),
  consumer_byte_rate: double(null, 'Maximum fetch rate, in bytes per second.', { check: validatePositive }),
  cluster_producer_byte_rate: double(null, 'Maximum produce rate across all brokers, in bytes per second.', {
    check: validatePositive,
  }),
  cluster_consumer_byte_rate: double(null, 'Maximum fetch rate across all brokers, in bytes per second.', {
    check: validatePositive,
  }),
  request_percentage: double(null, "Maximum share of the broker's event loop time, in percent.", {
    check: validatePositive,
  }),
  controller_mutation_rate: double(null, 'Maximum number of partitions created or deleted per second.', {
    check: validatePositive,
  }),
  connection_creation_rate: double(null, 'Maximum number of new connections per second.', {
    check: validatePositive,
  }),
}
