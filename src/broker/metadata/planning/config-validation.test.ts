import { expect, it } from 'vitest'
import type { MirrorSource } from '../../../model/broker/link.ts'
import { mirrorConfigsOf } from '../../options/mirror-configs.ts'
import { type ConfigAlteration, reject } from '../metadata-command.ts'
import { planConfigChanges } from './config-validation.ts'

const MIRROR: MirrorSource = { link: 'l', topic: 't', topicId: '', phase: 'mirroring' }
const CURRENT = new Map([['retention.ms', '5'], ...mirrorConfigsOf(MIRROR)])

const plan = (fields: Partial<ConfigAlteration>) =>
  planConfigChanges({ resource: 'topic', name: 't', replace: false, changes: [], ...fields }, CURRENT)
const set = (name: string, value: string, expected?: string | null) =>
  ({ name, operation: 'set', value, expected }) as const

it('applies a conditional change only if the config has the expected value', () => {
  expect(plan({ changes: [set('retention.ms', '6', '5'), set('retention.bytes', '7', null)] })).toEqual({
    changes: [
      ['retention.ms', '6'],
      ['retention.bytes', '7'],
    ],
  })
  for (const expected of ['4', null])
    expect(plan({ changes: [set('retention.ms', 'invalid', expected)] })).toEqual(
      reject('INVALID_REQUEST', 'Config retention.ms has changed in the meantime'),
    )
})

it('lets a client write back the configs of a mirror, but not change them', () => {
  expect(plan({ changes: [set('mirror.link', 'l')] })).toEqual({ changes: [] })
  expect(plan({ changes: [set('mirror.link', 'other')] })).toEqual(
    reject('INVALID_CONFIG', "mirror.link is read-only: use 'millrace link' to change a mirror"),
  )
})

it("rejects a late change of a topic's link, and accepts a repeated one", () => {
  const sealing: MirrorSource = { ...MIRROR, phase: 'sealing' }
  expect(plan({ mirror: { from: MIRROR, to: sealing } })).toEqual({ changes: [['mirror.phase', 'sealing']] })
  expect(plan({ mirror: { from: null, to: MIRROR } })).toEqual({ changes: [] })
  expect(plan({ mirror: { from: sealing, to: null } })).toEqual(
    reject('INVALID_REQUEST', 'The link of topic t has changed in the meantime'),
  )
})
