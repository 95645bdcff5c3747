import { expect, it } from 'vitest'
import { ReplicaGroup } from '../../../test/support/fixtures/replica-group.ts'
import { VoterReconciler } from './voter-reconciler.ts'

it('stops replicating to a replica that is no longer a desired voter', async () => {
  const [group, first] = await ReplicaGroup.withLeader(['1'], ['2', '3'])
  const { consensus } = first.partition!.replica
  const reconciler = new VoterReconciler()
  const reconcile = async (desired: readonly string[]): Promise<void> => {
    while (!reconciler.reconcile(consensus, desired)) await group.settle()
  }
  await reconcile(['1', '2', '3'])
  expect(consensus.followers).toEqual(['2', '3'])
  await reconcile(['1', '2'])
  expect(consensus.followers).toEqual(['2'])
  reconciler.reconcile(consensus, ['1', '2', '3'])
  await reconcile(['1', '2'])
  expect(consensus.followers).toEqual(['2'])
})
