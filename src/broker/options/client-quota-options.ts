import { double } from '../../base/options.ts'

function quota(doc: string) {
  return double(null, doc, { check: (text) => (Number(text) > 0 ? null : 'Value must be greater than 0') })
}

/**
 * The client quota keys: Kafka's (KIP-13, KIP-124, KIP-599, KIP-612) and Millrace's cluster-wide byte rates.
 * The quota for IP addresses comes last.
 */
export const clientQuotaOptions = {
  producer_byte_rate: quota('Maximum produce rate, in bytes per second.'),
  consumer_byte_rate: quota('Maximum fetch rate, in bytes per second.'),
  cluster_producer_byte_rate: quota('Maximum produce rate across all brokers, in bytes per second.'),
  cluster_consumer_byte_rate: quota('Maximum fetch rate across all brokers, in bytes per second.'),
  request_percentage: quota("Maximum share of the broker's event loop time, in percent."),
  controller_mutation_rate: quota('Maximum number of partitions created or deleted per second.'),
  connection_creation_rate: quota('Maximum number of new connections per second.'),
}
