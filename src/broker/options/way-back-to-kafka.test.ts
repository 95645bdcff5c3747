import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { packageRoot } from '../../../test/support/runtime/package-root.ts'
import { topicOptions } from './topic-options.ts'

/** The topic configs of Kafka 4.3.1, as its class `LogConfig` prints them. */
const KAFKA_CONFIGS = `
  cleanup.policy compression.gzip.level compression.lz4.level compression.type compression.zstd.level
  delete.retention.ms file.delete.delay.ms flush.messages flush.ms follower.replication.throttled.replicas
  index.interval.bytes leader.replication.throttled.replicas local.retention.bytes local.retention.ms
  max.compaction.lag.ms max.message.bytes message.timestamp.after.max.ms message.timestamp.before.max.ms
  message.timestamp.type min.cleanable.dirty.ratio min.compaction.lag.ms min.insync.replicas preallocate
  remote.log.copy.disable remote.log.delete.on.disable remote.storage.enable retention.bytes retention.ms
  segment.bytes segment.index.bytes segment.jitter.ms segment.ms unclean.leader.election.enable`.split(/\s+/)

it('the guide makes MirrorMaker skip every topic config that Kafka would reject', () => {
  const guide = readFileSync(join(packageRoot, 'docs/guides/migrate-from-kafka.md'), 'utf8')
  const [, list] = /^ *config\.properties\.exclude=(.*)/m.exec(guide.replaceAll('\\\n', ''))!
  const excluded = new RegExp(`^(?:${list!.split(/\s*,\s*/).join('|')})$`)
  const copied = Object.keys(topicOptions).filter((name) => !excluded.test(name))
  expect(copied.filter((name) => !KAFKA_CONFIGS.includes(name))).toEqual([])
  expect(copied).not.toContain('remote.storage.enable')
  expect(copied).toEqual(expect.arrayContaining(['cleanup.policy', 'retention.ms', 'retention.bytes']))
})
