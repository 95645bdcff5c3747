import { type Edit, edit, type Mutant } from '../../harness/mutant.ts'

/** A mutant, the optional operations that expose it soonest, and the violation that it must cause. */
export interface LifecycleMutant extends Mutant {
  readonly only: string
  readonly symptom: RegExp
  /** Whether it needs a run with links. */
  readonly links?: boolean
}

const mutant = (name: string, only: string, symptom: RegExp, ...edits: Edit[]): LifecycleMutant => ({
  name,
  only,
  symptom,
  edits,
})

const MIRROR = 'src/broker/mirror'

const LINK_MUTANTS: readonly LifecycleMutant[] = [
  mutant(
    'a comparison ignores its differences',
    'pause,configure',
    /the promoted .* unlike its source|link verify succeeds, but/,
    edit(`${MIRROR}/fetch/partition-verifier.js`, 'difference === null || difference.isExcused', 'true'),
  ),
  mutant(
    'a promotion accepts a local group that is ahead',
    'commit,local-commit,promote',
    /after the promotion, but/,
    edit(
      `${MIRROR}/control/group-sync.js`,
      "kind === 'periodic' ? warningProblem : errorProblem",
      'warningProblem',
    ),
  ),
  mutant(
    'a first copy stops at expired records',
    'throttle,delete-records',
    /is overtaken without a cause: the source deleted/,
    edit(`${MIRROR}/fetch/mirror-steps.js`, 'mirror.isCatchingUp || ', ''),
  ),
  mutant(
    'an erasure covers the offsets that a failover has used again',
    'erase,pause,failover',
    /the promoted .* lacks|link verify succeeds, but .* lacks/,
    edit(
      `${MIRROR}/fetch/mirror-erasures.js`,
      'timestampMsMax: entry.originalMs ?? erasure.createdMs',
      'timestampMsMax: undefined',
    ),
  ),
  mutant(
    'a link copies no erasure',
    'erase,promote',
    /all erasure requests are complete, but a replica has/,
    edit(`${MIRROR}/control/erasure-steps.js`, 'request.missing.add(topic);', ';'),
  ),
  mutant(
    'a failover does not seal the open transactions',
    'transaction,failover',
    /open transaction/,
    edit(
      `${MIRROR}/fetch/mirror-marks.js`,
      'abortOldestTransaction(partition, environment.wallMs()) === null',
      'true',
    ),
  ),
  mutant(
    'a promotion does not compare the records',
    'damage,promote',
    /the promoted .* lacks/,
    edit(
      `${MIRROR}/control/link-verify.js`,
      'topicIds: topics.map(',
      'topicIds: (wanted.isToEnd ? [] : topics).map(',
    ),
  ),
  mutant(
    'a comparison forgets the accepted gaps',
    'miss-records,accept-gap',
    /is overtaken without a cause/,
    edit(`${MIRROR}/fetch/partition-verifier.js`, 'coversRange(accepted, record.offset)', 'false'),
  ),
  mutant(
    'a fence for a failback rejects the copies of erasure requests',
    'erase,promote',
    /the promotion does not complete: failed to copy erasure requests/,
    edit(
      'src/broker/metadata/erasures.js',
      'ownerOf(added) === LINKS_OWNER ? isFullyFenced',
      'false ? isFullyFenced',
    ),
  ),
  mutant(
    'an erasure skips the archive of a deleted mirror',
    'erase,tiering-on,delete-mirror',
    /an erasure is reported as done for the mirror/,
    edit(`${MIRROR}/control/erasure-sync.js`, '...deletedTopicsOf(image)', '...[]'),
    // Otherwise, the link would notice that it has left the topic out, and report nothing as done.
    edit(`${MIRROR}/control/link-history.js`, '[...live, ...deleted]', 'live'),
  ),
  mutant(
    'a restore does not pause its links',
    'restore',
    /the link of a restored cluster is/,
    edit('src/backup/restore/restored-metadata.js', '[key, pauseLink(json)]', '[key, json]'),
  ),
  mutant(
    'a link does not reserve its names',
    'auto-create',
    /has created .* as an ordinary topic/,
    edit('src/broker/metadata/link-selection.js', 'return linkName;', 'return null;'),
  ),
  mutant(
    'both clusters issue the same producer IDs',
    'failover,add-partition,create',
    /was acknowledged at offset/,
    edit(
      'src/broker/metadata/producer-id-allocator.js',
      'firstSerialOf(this.#metadata.image.clusterId) + block.first',
      'block.first',
    ),
    edit('src/broker/metadata/metadata-node.js', 'log.leaderEpoch, producerIdGap,', 'log.leaderEpoch, 0,'),
    edit('src/broker/partition/surviving-producers.js', 'return isAmbiguous && ', 'return false && '),
  ),
  mutant(
    'the lag ignores the records behind an open transaction',
    'figure,transaction',
    /but a failover would lose/,
    edit(
      `${MIRROR}/fetch/mirror-partition.js`,
      'lag.add(asOfMs, highWatermark)',
      'lag.add(asOfMs, lastStableOffset)',
    ),
  ),
]

export const LIFECYCLE_MUTANTS: readonly LifecycleMutant[] = [
  ...LINK_MUTANTS.map((one) => ({ ...one, name: `links: ${one.name}`, links: true })),
  mutant(
    'a follower deletes records without finding them in its archive',
    'wrong-archive',
    /has deleted .* which its archive does not have/,
    edit(
      'src/broker/archive/local-start-guard.js',
      'return Math.min(offset, this.#provenOffset);',
      'return offset;',
    ),
  ),
  mutant(
    'a leader matches the archive by offsets and epochs only',
    'roll-back,restart,tiering-on',
    /which its archive does not have|instead of/,
    edit('src/broker/archive/compare-object.js', 'return local === archived;', 'return true;'),
  ),
  mutant(
    'an erasure ignores the write-ahead log',
    'erase',
    /an erasure is complete, but b\d has/,
    edit('src/broker/erasure/erasure-progress.js', 'wal.purge()', 'Promise.resolve(true)'),
  ),
  mutant(
    'an erasure completes although an object is missing',
    'erase,remove-object',
    /an erasure is complete, although/,
    edit(
      'src/broker/erasure/archive-steps.js',
      'if (this.#folder.isDraft || from >= Math.min(to, this.#requestEnd))',
      'if (true)',
    ),
  ),
  mutant(
    'an erasure skips the folders that no state lists',
    'erase,back-up,restore,adopt,roll-back',
    /an erasure is complete, but the bucket has/,
    edit('src/broker/erasure/archive-passes.js', 'if (object.isListed)', 'if (true)'),
  ),
  mutant(
    "an erasure applies its end offsets to a lost cluster's objects",
    'erase,back-up,restore,adopt',
    /an erasure is complete, but the bucket has/,
    edit('src/broker/erasure/archive-passes.js', 'return end.offset;', 'return null;'),
  ),
  mutant(
    'a reader trusts an object that was put back',
    'erase,previous-version',
    /a consumer of .* reads/,
    edit('src/broker/archive/block-cache.js', 'retained ? block.withBatches(retained) : block', 'block'),
  ),
  mutant(
    'a recovery ignores the erasures of the cluster that it writes to',
    'back-up,erase,recover',
    /the recovery of .* has the erased/,
    edit('src/backup/recover/recovery-erasures.js', 'of target.names', 'of []'),
    // The archive has the same requests.
    edit('src/backup/recover/recovery-erasures.js', 'createdMs >= newest.takenAtMs', 'false'),
  ),
  mutant(
    'a recovery ignores the folders that came after the last backup',
    'back-up,recover,tiering-on',
    /the recovery of .* lacks/,
    edit('src/backup/recover/topic-history.js', 'folder.builtMs >= sinceMs', 'false'),
  ),
  mutant(
    'an object has the records of several segments',
    'retention,tiering-on',
    /beyond their retention/,
    edit(
      'src/broker/archive/build-object.js',
      'segments[segmentIndexOf(segments, firstOffset) + 1]?.baseOffset',
      'null',
    ),
  ),
  mutant(
    "a standby counts its lag from the backup's commit",
    'standby',
    /the follower claims that a failover loses up to/,
    edit(
      'src/backup/restore/standby-lag.js',
      'poll.sequence <= sequence - 2',
      'poll.sequence <= sequence - 1',
    ),
  ),
  mutant(
    "a broker counts a repository's lag from the report",
    'standby',
    /a broker claims that a failover loses up to/,
    edit(
      'src/broker/cluster/backup-lags.js',
      "this.#snapshots.get(snapshotId ?? '')",
      'startStopwatch(this.#environment)',
    ),
  ),
  mutant(
    'a planned switch does not wait for the final backup',
    'standby',
    /a planned switch has lost/,
    edit(
      'src/backup/restore/planned-switch.js',
      'await this.#waitForFinalBackup(fenceId)',
      '{ sequence: 0 }',
    ),
  ),
  mutant(
    'pruning deletes the last backup of a deleted topic',
    'delete-topic,back-up,prune,recover',
    // The name can then select a later topic.
    /the recovery of .* (lacks|of another topic)/,
    edit('src/backup/prune.js', '!kept.has(sequence)', 'true'),
  ),
]
