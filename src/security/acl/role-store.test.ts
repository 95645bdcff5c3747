import { expect, it } from 'vitest'
import { MemoryAccessStore } from '../../../test/support/fakes/memory-access-store.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { AclStore } from './acl-store.ts'
import { RoleStore } from './role-store.ts'

it('a recreated role has no members, even if it was granted while deleted', async () => {
  const environment = new ManualEnvironment()
  const store = new MemoryAccessStore()
  const roles = new RoleStore(store, new AclStore(store, environment), environment)
  await roles.create('writer')
  await roles.setMembership('writer', 'alice', true)
  await roles.create('writer')
  const page = { prefix: '', after: '', limit: 10 }
  expect(await roles.page(page)).toEqual([{ name: 'writer', members: ['alice'] }])
  await roles.delete('writer')
  await roles.setMembership('writer', 'bob', true)
  await roles.create('writer')
  expect(await roles.page(page)).toEqual([{ name: 'writer', members: [] }])
})
