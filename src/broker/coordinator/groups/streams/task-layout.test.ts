import { expect, it } from 'vitest'
import { topicInfo, topologyOf } from '../../../../../test/support/fixtures/streams-topology.ts'
import { layOutTasks, STATUS_CODES, TASK_INPUTS_MAX } from './task-layout.ts'
import { type Topology, validateTopologyGraph } from './topology.ts'

const { MISSING_SOURCE_TOPICS, INCORRECTLY_PARTITIONED_TOPICS, MISSING_INTERNAL_TOPICS } = STATUS_CODES
const layOut = (topology: Topology, counts: Record<string, number>) =>
  layOutTasks(topology, (topic) => counts[topic] ?? 0)
const copartitioned = (sourceTopics: number[], repartitionSourceTopics: number[]) => [
  { sourceTopics, sourceTopicRegex: [], repartitionSourceTopics },
]

/** Returns the partition counts of the topics to create, or the status code of another problem. */
function derive(topology: Topology) {
  const { missingTopics, problem } = layOut(topology, { two: 2, six: 6 })
  if (missingTopics.length === 0) return problem?.statusCode
  return Object.fromEntries(missingTopics.map(({ name, partitions }) => [name, partitions]))
}

it('passes the largest partition count downstream, also through a cycle, until a topic specifies one', () => {
  const topology = topologyOf(
    { repartitionSourceTopics: [topicInfo('fixed', 3)], stateChangelogTopics: [topicInfo('log')] },
    { repartitionSourceTopics: [topicInfo('b')], repartitionSinkTopics: ['a', 'fixed'] },
    { sourceTopics: ['two'], repartitionSourceTopics: [topicInfo('a')], repartitionSinkTopics: ['b'] },
    { sourceTopics: ['six'], repartitionSinkTopics: ['a'] },
  )
  expect(derive(topology)).toEqual({ a: 6, b: 6, fixed: 3, log: 3 })
})

it.each([
  ['a source topic', ['two'], 0, { a: 2, b: 2, log: 2 }],
  ['a specified count', [], 3, { a: 3, b: 3, log: 3 }],
  ['the largest count', [], 0, { a: 6, b: 6, log: 6 }],
  ['neither of two different sources', ['two', 'six'], 0, INCORRECTLY_PARTITIONED_TOPICS],
  ['no source that differs from a specified count', ['two'], 3, INCORRECTLY_PARTITIONED_TOPICS],
])('copartitioned topics follow %s', (_, sourceTopics, count, expected) => {
  const topology = topologyOf(
    { sourceTopics: ['two'], repartitionSinkTopics: ['a'] },
    { sourceTopics: ['six'], repartitionSinkTopics: ['b'] },
    {
      sourceTopics,
      repartitionSourceTopics: [topicInfo('a', count), topicInfo('b')],
      stateChangelogTopics: [topicInfo('log')],
      copartitionGroups: copartitioned([...sourceTopics.keys()], [0, 1]),
    },
  )
  expect(derive(topology)).toEqual(expected)
})

it.each([
  [{ a: 1 }, MISSING_SOURCE_TOPICS],
  [{ in: 2, b: 1 }, INCORRECTLY_PARTITIONED_TOPICS],
  [{ in: TASK_INPUTS_MAX + 1 }, INCORRECTLY_PARTITIONED_TOPICS],
  [{ in: 2, a: 2 }, MISSING_INTERNAL_TOPICS],
  [{ in: 2, a: 2, b: 2 }, undefined],
])('with the topics %j, reports status %s', (counts, statusCode) => {
  const topology = topologyOf({
    sourceTopics: ['in'],
    stateChangelogTopics: [topicInfo('a'), topicInfo('b')],
  })
  const { problem, subtopologies } = layOut(topology, counts)
  expect(problem?.statusCode).toBe(statusCode)
  expect(subtopologies.size).toBe(problem === null ? 1 : 0)
})

it.each([
  [/reads no topic/, {}],
  [/negative/, { repartitionSourceTopics: [topicInfo('a', -1)] }],
  [/no partition count/, { sourceTopics: ['in'], repartitionSourceTopics: [topicInfo('a')] }],
  [/no partition count/, { repartitionSourceTopics: [topicInfo('a')], repartitionSinkTopics: ['a'] }],
  [/out of range/, { sourceTopics: ['in'], copartitionGroups: copartitioned([1], []) }],
])('rejects a topology whose tasks cannot be derived: %s', (message, subtopology) => {
  expect(validateTopologyGraph(topologyOf(subtopology))).toMatch(message)
})
