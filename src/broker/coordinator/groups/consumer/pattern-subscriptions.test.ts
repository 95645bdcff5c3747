import { beforeAll, expect, it, vi } from 'vitest'
import { ConsumerGroupDriver } from '../../../../../test/support/fixtures/consumer-group-driver.ts'
import { joinOf } from '../../../../../test/support/fixtures/group-machine-fixture.ts'
import { loadGroupType } from '../group-type-registry.ts'

beforeAll(() => loadGroupType('consumer'))

const PATTERN = { subscribedTopicNames: null, subscribedTopicRegex: 't.*' }
const topicsOf = (driver: ConsumerGroupDriver, id: string) =>
  driver.received
    .get(id)!
    .topicPartitions!.map(({ topicId }) => topicId.replaceAll('#', ''))
    .sort()

function wait(driver: ConsumerGroupDriver, seconds: number, check = () => {}): void {
  for (let second = 0; second < seconds; second++) {
    driver.fixture.advance(1000)
    driver.settle()
    check()
  }
}

it('resolves a pattern in the background, follows new topics, and frees everything afterwards', () => {
  const driver = new ConsumerGroupDriver()
  driver.setTopic('not', 1)
  expect(driver.join('a', PATTERN)).toMatchObject({ memberEpoch: 1, heartbeatIntervalMs: 500 })
  driver.settle()
  expect([driver.group.epoch, topicsOf(driver, 'a'), driver.group.isSubscribedTo('t')]).toEqual([
    2,
    ['t'],
    true,
  ])
  driver.setTopic('t2', 1)
  wait(driver, 9, () => expect(topicsOf(driver, 'a')).toEqual(['t']))
  wait(driver, 1)
  expect(topicsOf(driver, 'a')).toEqual(['t', 't2'])
  expect(driver.join('b', PATTERN).memberEpoch).toBe(4)
  driver.heartbeat('a', { subscribedTopicRegex: '' })
  expect([driver.group.epoch, topicsOf(driver, 'a')]).toEqual([5, []])
  for (const id of ['a', 'b']) driver.heartbeat(id, { memberEpoch: -1 })
  const { usedBytes } = driver.group.memory
  driver.failOver()
  expect([driver.group.memory.usedBytes, driver.group.patterns.resolved.size]).toEqual([usedBytes, 0])
})

it('does not rebalance for a pattern that matches nothing', () => {
  const driver = new ConsumerGroupDriver()
  driver.join('a', { ...PATTERN, subscribedTopicRegex: 'later' })
  driver.settle()
  expect(driver.heartbeat('a')).toMatchObject({ memberEpoch: 1, heartbeatIntervalMs: 5000 })
  driver.setTopic('later', 1)
  wait(driver, 10)
  expect([driver.group.epoch, topicsOf(driver, 'a')]).toEqual([2, ['later']])
})

it.each([
  ['admin', 'user'],
  ['user', 'admin'],
])('gives each member only what it may describe when %s joins first', (...ids) => {
  const driver = new ConsumerGroupDriver()
  driver.setTopic('top', 8)
  driver.visibility.set('admin', () => true).set('user', (topic) => topic === 't')
  for (const id of ids) {
    driver.join(id, PATTERN)
    wait(driver, 1)
  }
  const check = () =>
    expect([topicsOf(driver, 'user'), driver.partitionsOf('admin').length]).toEqual([['t'], 8])
  check()
  driver.failOver()
  wait(driver, 3, check)
})

it('skips a delay topic, whatever its name, unless a member names it', () => {
  const driver = new ConsumerGroupDriver()
  driver.setTopic('t.later', 2, new Map([['delayed.target', 't']]))
  driver.join('a', PATTERN)
  driver.join('b', { subscribedTopicNames: ['t.later'] })
  wait(driver, 2)
  expect([topicsOf(driver, 'a'), topicsOf(driver, 'b')]).toEqual([['t'], ['t.later']])
})

it('applies a revoked permission at the next heartbeat, and a granted one within a minute', () => {
  const driver = new ConsumerGroupDriver()
  driver.join('a', PATTERN)
  driver.settle()
  driver.visibility.set('a', () => false)
  expect(driver.heartbeat('a').assignment).toEqual({ topicPartitions: [] })
  wait(driver, 2)
  driver.visibility.set('a', () => true)
  wait(driver, 60)
  expect(topicsOf(driver, 'a')).toEqual(['t'])
})

it.each([PATTERN, {}])('does not pass hidden topics to the successor of a static member', (subscription) => {
  const driver = new ConsumerGroupDriver()
  driver.join('a', { ...subscription, instanceId: 'i' })
  driver.settle()
  driver.heartbeat('a', { memberEpoch: -2, instanceId: 'i' })
  driver.visibility.set('b', () => false)
  expect(driver.join('b', { ...PATTERN, instanceId: 'i' }).assignment).toEqual({ topicPartitions: [] })
})

it('assigns all partitions if a static member with hidden topics restarts during a computation', () => {
  const driver = new ConsumerGroupDriver()
  driver.setTopic('top', 40)
  driver.join('admin', PATTERN)
  for (const id of ['a', 'b']) driver.visibility.set(id, (topic) => topic === 't')
  driver.join('a', { ...PATTERN, instanceId: 'i' })
  wait(driver, 2)
  driver.heartbeat('admin', { subscribedTopicNames: Array.from({ length: 5000 }, (_, index) => `u${index}`) })
  driver.heartbeat('a', { memberEpoch: -2, instanceId: 'i' })
  driver.join('b', { ...PATTERN, instanceId: 'i' })
  wait(driver, 2)
  expect([driver.partitionsOf('admin').length, driver.partitionsOf('b').length]).toEqual([40, 4])
})

it('keeps the assignment after a failover to a broker with stale metadata', () => {
  const driver = new ConsumerGroupDriver()
  driver.join('a', PATTERN)
  driver.settle()
  driver.setTopic('t', 0)
  driver.failOver()
  driver.fixture.machine.mayHoldNewerTopics = true
  wait(driver, 12)
  expect([driver.group.epoch, topicsOf(driver, 'a')]).toEqual([2, ['t']])
})

it('raises the epoch when a classic member replaces a static member that had a pattern', () => {
  const driver = new ConsumerGroupDriver()
  driver.join('a', { subscribedTopicRegex: 'none', instanceId: 'i' })
  driver.join('b')
  driver.settle()
  const { epoch } = driver.group
  driver.fixture.send(joinOf({ instanceId: 'i' }))
  expect([driver.group.epoch, driver.group.patterns.resolved.size]).toEqual([epoch + 1, 0])
})

it('rejects a pattern that matches too many topics', () => {
  const driver = new ConsumerGroupDriver()
  for (let index = 0; index < 10_000; index++) driver.setTopic(`t${index}`, 1)
  driver.join('a', PATTERN)
  driver.fixture.advance(0)
  expect(driver.heartbeat('a').error).toBe('INVALID_REQUEST')
})

it('takes the same number of steps whether or not a pattern guesses the start of a hidden topic', () => {
  const stepsFor = (prefix: string) => {
    const driver = new ConsumerGroupDriver()
    driver.setTopic('secret-project-name', 1)
    driver.visibility.set('a', (topic) => topic === 't')
    driver.join('a', { ...PATTERN, subscribedTopicRegex: `${prefix}(?:.?){999}` })
    const decide = vi.spyOn(driver.fixture.machine, 'decide')
    driver.fixture.advance(0)
    expect(driver.group.patterns.resolved.size).toBe(1)
    return decide.mock.calls.length
  }
  expect(stepsFor('se')).toBe(stepsFor('sx'))
})
