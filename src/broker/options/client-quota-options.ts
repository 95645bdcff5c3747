import { double } from '../../base/options.ts'

const aboveZero = (text: string): string | null => (Number(text) > 0 ? null : 'Value must be greater than 0')

/** The quotas that clients may have (KIP-13, KIP-124, KIP-612 and KIP-599, and ours of the whole cluster): those of addresses come last. */
export const clientQuotaOptions = {
  producer_byte_rate: double(null, 'Maximum produce rate, in bytes per second.', { check: aboveZero }),
  consumer_byte_rate: double(null, 'Maximum fetch rate, in bytes per second.', { check: aboveZero }),
  cluster_producer_byte_rate: double(null, 'Maximum produce rate across all brokers, in bytes per second.', {
    check: aboveZero,
  }),
  cluster_consumer_byte_rate: double(null, 'Maximum fetch rate across all brokers, in bytes per second.', {
    check: aboveZero,
  }),
  request_percentage: double(null, "Maximum share of the broker's event loop time, in percent.", {
    check: aboveZero,
  }),
  controller_mutation_rate: double(null, 'Maximum number of partitions created or deleted per second.', {
    check: aboveZero,
  }),
  connection_creation_rate: double(null, 'Maximum number of new connections per second.', {
    check: aboveZero,
  }),
}
