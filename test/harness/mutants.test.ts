import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { REDIS_MUTANTS } from '../fuzz/redis/mutants.ts'
import { MUTANT_HINTS as SESSION_HINTS, MUTANTS as SESSION_MUTANTS } from '../fuzz/sessions/mutants.ts'
import { OWNER_MUTANTS } from '../integration/authorization/owner-permissions-mutants.ts'
import { HOST_MUTANTS } from '../process/chaos/hosts/mutants.ts'
import { FAILOVER_MUTANTS } from '../process/chaos/keyspace/mutants.ts'
import { CHAOS_MUTANTS } from '../process/chaos/mutants.ts'
import { LEAKING, SMALL_CACHE } from '../process/crash/leader-changes/leader-change-runner.ts'
import { LINK_SWITCH_MUTANTS } from '../process/crash/links/mutants.ts'
import { OUTBOX_MUTANTS } from '../process/crash/outbox/mutants.ts'
import { NEXT_RELEASE, UNGATED_MUTANTS } from '../process/crash/rolling/simulated-next-release.ts'
import { STANDBY_MUTANTS } from '../process/crash/standby/mutants.ts'
import { SIM_MUTANTS } from '../simulation/cluster/mutants.ts'
import { MUTANTS as EFFECT_MUTANTS } from '../simulation/effects/mutants.ts'
import { LIFECYCLE_MUTANTS } from '../simulation/lifecycle/mutants.ts'
import { DISK_MUTANTS } from '../simulation/raft/disk-mutants.ts'
import { MUTANTS as HEARTBEAT_MUTANTS } from '../simulation/raft/heartbeats/mutants.ts'
import { MUTANT_HINTS as RAFT_HINTS } from '../simulation/raft/mutant-hints.ts'
import { CORE_MUTANTS, ELECTION_MUTANTS } from '../simulation/raft/mutants.ts'
import { MUTANT_HINTS as STORAGE_HINTS } from '../simulation/storage/mutant-hints.ts'
import { MUTANTS as STORAGE_MUTANTS } from '../simulation/storage/mutants.ts'
import { MUTANTS as WEBHOOK_MUTANTS } from '../simulation/webhooks/mutants.ts'
import { builtFile } from '../support/runtime/package-root.ts'
import type { Mutant } from './mutant.ts'

const MUTANTS_BY_LIST: Readonly<Record<string, readonly Mutant[]>> = {
  chaos: CHAOS_MUTANTS,
  cluster: SIM_MUTANTS,
  effects: EFFECT_MUTANTS,
  hosts: HOST_MUTANTS,
  lifecycle: LIFECYCLE_MUTANTS,
  outbox: OUTBOX_MUTANTS,
  owners: OWNER_MUTANTS,
  raft: [...CORE_MUTANTS, ...ELECTION_MUTANTS, ...HEARTBEAT_MUTANTS, ...DISK_MUTANTS],
  redis: [...REDIS_MUTANTS, ...FAILOVER_MUTANTS],
  rolling: UNGATED_MUTANTS.map(({ name, edits }) => ({ name, edits: [...NEXT_RELEASE.edits, ...edits] })),
  sessions: SESSION_MUTANTS,
  'leader-changes': [{ name: LEAKING.name, edits: [SMALL_CACHE, ...LEAKING.edits] }],
  'link-switches': LINK_SWITCH_MUTANTS,
  standby: STANDBY_MUTANTS,
  storage: STORAGE_MUTANTS,
  webhooks: WEBHOOK_MUTANTS,
}

describe.each(Object.entries(MUTANTS_BY_LIST))('%s mutants', (_list, mutants) => {
  it.each(mutants)('applies to the compiled code: $name', ({ edits }) => {
    // An edit may match text that an earlier edit inserted.
    const mutated = new Map<string, string>()
    for (const { file, find, replace } of edits) {
      const parts = (mutated.get(file) ?? readFileSync(builtFile(file), 'utf8')).split(find)
      expect(
        parts.length,
        `${file} lacks this text; search test/ for it, and update the mutant: ${find}`,
      ).toBeGreaterThan(1)
      mutated.set(file, parts.join(replace))
    }
  })
})

it.each([
  { list: 'raft', hints: RAFT_HINTS, mutants: CORE_MUTANTS },
  { list: 'sessions', hints: SESSION_HINTS, mutants: SESSION_MUTANTS },
  { list: 'storage', hints: STORAGE_HINTS, mutants: STORAGE_MUTANTS },
])('every hint of $list names a mutant', ({ hints, mutants }) => {
  const names = new Set(mutants.map(({ name }) => name))
  expect(Object.keys(hints).filter((name) => !names.has(name))).toEqual([])
})
