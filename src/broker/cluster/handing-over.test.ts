import { describe, expect, it } from 'vitest'
import { ReplicaGroup } from '../../../test/support/replica-group.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { handOver } from './handing-over.ts'

describe('a broker that stops', () => {
  it('hands what it leads to one that stays', async () => {
    const group = await ReplicaGroup.open(['1', '2', '3'])
    const [first, , third] = group.replicas
    await group.elect(first!)
    const environment = new ManualEnvironment()
    const done = handOver([first!.partition!], environment, 5_000, (node) => node === 3)
    await group.settle()
    environment.advance(10)
    await done
    expect(first!.partition!.replica.isLed).toBe(false)
    expect(third!.partition!.replica.isLed).toBe(true)
  })

  it('waits for nobody where all others stop too', async () => {
    const group = await ReplicaGroup.open(['1', '2', '3'])
    const [first] = group.replicas
    await group.elect(first!)
    await handOver([first!.partition!], new ManualEnvironment(), 5_000, () => false)
    expect(first!.partition!.replica.isLed).toBe(true)
  })

  it('chooses another one where the first does not take over', async () => {
    const group = await ReplicaGroup.open(['1', '2', '3'])
    const [first, second, third] = group.replicas
    await group.elect(first!)
    group.stop(second!, false)
    group.produce(first!, 'a')
    await group.pass()
    const environment = new ManualEnvironment()
    let isSecondThere = true
    const done = handOver([first!.partition!], environment, 5_000, (node) => node === 3 || isSecondThere)
    expect(first!.partition!.replica.isResigning).toBe(true)
    isSecondThere = false
    for (let elapsedMs = 0; elapsedMs < 2_000; elapsedMs += 100) {
      await group.settle()
      environment.advance(100)
    }
    await done
    expect(third!.partition!.replica.isLed).toBe(true)
  })
})

it.each(['times out', 'loses its only successor'])(
  'accepts writes again after a transfer that %s',
  async (ending) => {
    const group = await ReplicaGroup.open(['1', '2', '3'])
    const [first, second] = group.replicas
    await group.elect(first!)
    group.stop(second!, false)
    group.produce(first!, 'a')
    await group.pass()
    const environment = new ManualEnvironment()
    let mayLead = true
    const done = handOver([first!.partition!], environment, 500, (node) => node === 2 && mayLead)
    expect(first!.partition!.replica.isResigning).toBe(true)
    mayLead = ending === 'times out'
    environment.advance(mayLead ? 500 : 10)
    await done
    expect(first!.partition!.replica.consensus.role).toBe('leader')
  },
)
