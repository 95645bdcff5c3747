import type { TextFile } from './markdown-checks.ts'
import type { Finding } from './source-file.ts'

const THIS_FILE = 'scripts/tidy/complexity-exemptions.ts'
const SUPPRESSION =
  /^\s*(?:\/\/|\/\*) biome-ignore\S* lint(?:\/complexity(?:\/noExcessiveCognitiveComplexity)?)?:/gm

/**
 * The functions whose cognitive complexity exceeds the limit in biome.json, as one row with the file for each.
 * This list may only shrink: never add a row. When you change one of these functions, try to simplify it, and then
 * delete its row and its `biome-ignore` comment.
 */
const EXEMPTIONS: readonly string[] = [
  'scripts/codecs/reader-source.ts',
  'scripts/tidy/function-length-and-docstrings.ts',
  'scripts/tidy/source-file.ts',
  'sdk/javascript/src/transport/transport.ts',
  'src/backup/recover/source-reader.ts',
  'src/backup/track-deleted-topics.ts',
  'src/base/protobuf.ts',
  'src/broker/api/admin/describe-topic-partitions.ts',
  'src/broker/auth/request-checks/group-protocol-checks.ts',
  'src/broker/cluster/leadership/leadership-handover.ts',
  'src/broker/cluster/membership/cluster-join.ts',
  'src/broker/coordinator/groups/assignors/balance.ts',
  'src/broker/coordinator/groups/consumer/consumer-heartbeat.ts',
  'src/broker/coordinator/groups/streams/sticky-assignor.ts',
  'src/broker/coordinator/groups/streams/topology.ts',
  'src/broker/coordinator/transactions/transaction-model.test.ts',
  'src/broker/encryption/reencryptor.ts',
  'src/broker/metadata/planning/topic-changes.ts',
  'src/broker/mirror/control/erasure-sync.ts',
  'src/broker/mirror/control/erasure-sync.ts',
  'src/broker/mirror/control/link-definition.ts',
  'src/broker/mirror/control/source-topics.ts',
  'src/broker/mirror/fetch/source-link.ts',
  'src/broker/partition/fencing-token-validator.ts',
  'src/broker/peers/network-faults.slow.test.ts',
  'src/broker/share/share-fetch.ts',
  'src/cli/link/link-options.ts',
  'src/console/lib/use-query.ts',
  'src/extensions/counters/state/multi-cluster/contributions.test.ts',
  'src/extensions/jobs/state/queue-store.ts',
  'src/extensions/keyspace/lua/libraries/cmsgpack.ts',
  'src/extensions/keyspace/state/keyspace-machine.ts',
  'src/extensions/keyspace/store/key-store.slow.test.ts',
  'src/extensions/rate-limiter/checks/evaluate-check.ts',
  'src/extensions/rate-limiter/state/leader-limit-state.test.ts',
  'src/extensions/webhooks/worker/circuit-breaker.slow.test.ts',
  'src/protocol/compression-lz4.ts',
  'src/protocol/records-validation.ts',
  'src/security/acl/acl-authorizer.slow.test.ts',
  'src/storage/log/batch-header-scan.ts',
  'src/storage/producers/pending-producer-snapshot.isolated.test.ts',
  'src/storage/producers/producer-state-manager.test.ts',
  'src/storage/recovery/segment-scan.ts',
  'src/storage/wal/wal-scan.ts',
  'test/celery/pretix.nightly.test.ts',
  'test/compatibility/interfaces/openapi-changes.ts',
  'test/fuzz/counters.ts',
  'test/fuzz/sessions/access-checks.ts',
  'test/integration/authorization/response-summary.ts',
  'test/integration/wire/round-trip.test.ts',
  'test/process/chaos/harness.ts',
  'test/process/crash/checker.ts',
  'test/process/crash/scheduling/queue-runs.ts',
  'test/process/crash/webhooks/delivery-order-checker.ts',
  'test/simulation/lifecycle/checks.ts',
  'test/simulation/lifecycle/recovery.ts',
  'test/simulation/schedules/cron-oracle.ts',
  'test/support/checkers/promql.ts',
]

/** Checks that exactly the listed functions suppress Biome's limit on cognitive complexity. */
export function checkComplexityExemptions(files: readonly TextFile[], exemptions = EXEMPTIONS): Finding[] {
  if (!files.some(({ path }) => path === THIS_FILE)) return []
  const rule = 'complexity'
  const findings: Finding[] = []
  const unusedRows = [...exemptions]
  for (const { path, text } of files) {
    for (const match of text.matchAll(SUPPRESSION)) {
      const row = unusedRows.indexOf(path)
      if (row >= 0) unusedRows.splice(row, 1)
      else {
        const line = text.slice(0, match.index + match[0].length).split('\n').length
        findings.push({ path, line, rule, message: 'simplify the function instead of suppressing the limit' })
      }
    }
  }
  for (const path of unusedRows)
    findings.push({ path: THIS_FILE, line: 1, rule, message: `${path} needs no exemption: delete its row` })
  return findings
}
