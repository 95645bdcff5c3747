import { boolean, int, list, long } from '../../base/options.ts'
import { SINGLE_DATA_DIR } from './ignored-option-reasons.ts'
import { validateBrokerIds } from './validators.ts'

const UNLIMITED = '9223372036854775807'

/**
 * The broker options for replication throttling, and for maintenance, draining and decommissioning of
 * brokers.
 */
export const replicationOptions = {
  'follower.replication.throttled.rate': long(
    UNLIMITED,
    'Maximum rate at which this broker receives data for out-of-sync replicas listed in follower.replication.throttled.replicas, in bytes per second.',
    { min: 0, dynamic: true, scope: 'broker' },
  ),
  'leader.replication.throttled.rate': long(
    UNLIMITED,
    'Maximum rate at which this broker sends data to out-of-sync followers of partitions listed in leader.replication.throttled.replicas, in bytes per second.',
    { min: 0, dynamic: true, scope: 'broker' },
  ),
  'replica.alter.log.dirs.io.max.bytes.per.second': long(
    UNLIMITED,
    'Maximum rate of moving replicas between data directories, in bytes per second.',
    { min: 0, dynamic: true, ignoredReason: SINGLE_DATA_DIR },
  ),
  'replica.copy.bytes.per.second': long(
    '41943040',
    'Total rate at which out-of-sync followers catch up from this broker after a reassignment or an outage, in bytes per second, on top of new writes. Applies when no Kafka replication throttle is set. In-sync followers are never throttled.',
    { min: 1, isMillraceOnly: true, dynamic: true, scope: 'broker' },
  ),
  'replica.copy.partitions.max': int(
    '8',
    'Maximum number of partitions that a broker replicates to out-of-sync followers at the same time. Other partitions wait.',
    { min: 1, isMillraceOnly: true, dynamic: true, scope: 'broker' },
  ),
  'maintenance.brokers': list(
    '',
    'IDs of brokers in maintenance mode. They keep replicating, but lead no partitions and get no new replicas. Set by `millrace broker maintenance`.',
    { isMillraceOnly: true, dynamic: true, check: validateBrokerIds },
  ),
  'draining.brokers': list(
    '',
    'IDs of brokers whose replicas are being moved to other brokers. Set by `millrace broker drain`.',
    { isMillraceOnly: true, dynamic: true, check: validateBrokerIds },
  ),
  'auto.replica.rebalance.enable': boolean(
    'false',
    'Moves a share of the replicas and leaders of every topic to each broker that joins the cluster, at the rate of replica.copy.bytes.per.second.',
    { isMillraceOnly: true, dynamic: true },
  ),
  'rebalancing.brokers': list(
    '',
    'IDs of new brokers that have not received their share of replicas yet. The controller maintains this list if auto.replica.rebalance.enable is true.',
    { isMillraceOnly: true, dynamic: true, check: validateBrokerIds },
  ),
  'replacing.brokers': list(
    '',
    'IDs of stopped brokers that may return with an empty data directory. An ID is removed when its broker returns. Set by `millrace broker replace`.',
    { isMillraceOnly: true, dynamic: true, check: validateBrokerIds },
  ),
  'leaving.brokers': list(
    '',
    'IDs of brokers that are being drained and will be unregistered once they are empty and stopped. Set by `millrace broker decommission`.',
    { isMillraceOnly: true, dynamic: true, check: validateBrokerIds },
  ),
}
