import { expect, it } from 'vitest'
import { boundedString, objectOf } from '../../base/peer-schemas.ts'
import { ClusterEntryType, entryConfigs, InvalidEntryError } from './cluster-entry.ts'
import { updateEntry } from './cluster-entry-writes.ts'
import type { ConfigAlteration } from './metadata-command.ts'
import type { MetadataNode } from './metadata-node.ts'

const isNote = objectOf({ text: boundedString(100_000) })
const NOTES = new ClusterEntryType({
  name: 'note:',
  label: 'note',
  parse: (json) => (isNote(json) ? json : null),
})

/** Returns metadata whose controller checks the expected values after a tick. */
function fakeMetadata() {
  const clusterState = new Map<string, Map<string, string>>()
  const submit = async ({ alterations }: { alterations: ConfigAlteration[] }) => {
    await null
    const { name, changes } = alterations[0]!
    const configs = new Map(clusterState.get(name))
    if (changes.some((change) => change.expected !== (configs.get(change.name) ?? null)))
      return { alterations: [{ errorCode: 42, message: 'changed' }] }
    for (const change of changes)
      if (change.value === null) configs.delete(change.name)
      else configs.set(change.name, change.value)
    if (configs.size === 0) clusterState.delete(name)
    else clusterState.set(name, configs)
    return { alterations: [{ errorCode: 0, message: null }] }
  }
  return { clusterState, metadata: { image: { clusterState }, submit } as unknown as MetadataNode }
}

it('grows, shrinks and removes a value of several parts', async () => {
  const { metadata } = fakeMetadata()
  for (const value of [{ text: 'a' }, { text: 'b'.repeat(70_000) }, { text: 'c' }, null]) {
    await updateEntry(NOTES, metadata, 'note:1', () => value)
    expect(NOTES.read(metadata.image, 'note:1')).toEqual(value)
  }
})

it('loses none of several concurrent updates', async () => {
  const { metadata } = fakeMetadata()
  const append = (text: string) =>
    updateEntry(NOTES, metadata, 'note:1', (note) => ({ text: (note?.text ?? '') + text }))
  await Promise.all(['a', 'b', 'c'].map(append))
  expect(NOTES.read(metadata.image, 'note:1')).toEqual({ text: 'abc' })
})

it.each([
  ['0', '{'],
  ['0', '{"text":1}'],
  ['1', '{"text":""}'],
])('neither reads nor overwrites an entry whose config %s is %s', async (config, text) => {
  const { metadata, clusterState } = fakeMetadata()
  clusterState.set('note:1', new Map([[config, text]]))
  expect(NOTES.invalidNames(metadata.image)).toEqual(['note:1'])
  expect(() => NOTES.read(metadata.image, 'note:1')).toThrow(InvalidEntryError)
  await expect(updateEntry(NOTES, metadata, 'note:1', () => null)).rejects.toThrow(InvalidEntryError)
})

it('does not split a character between two parts', () => {
  for (const text of ['😀'.repeat(20_000), `a${'😀'.repeat(20_000)}`]) {
    const parts = entryConfigs({ text }).map(([, part]) => Buffer.from(part).toString())
    expect(JSON.parse(parts.join(''))).toEqual({ text })
  }
})
