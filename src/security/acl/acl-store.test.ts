import { expect, it, vi } from 'vitest'
import { MemoryAccessStore } from '../../../test/support/fakes/memory-access-store.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { type AclBinding, aclIdOf } from './acl-binding.ts'
import { type AclBindingFilter, AclStore } from './acl-store.ts'

const ALL: AclBindingFilter = {
  types: ['topic'],
  pattern: 'any',
  name: null,
  principal: null,
  host: null,
  operation: null,
  permission: null,
}

const acl = (name: string, operation: AclBinding['operation'] = 'read'): AclBinding => ({
  type: 'topic',
  pattern: 'literal',
  name,
  principal: 'User:ann',
  host: '*',
  operation,
  permission: 'allow',
})

it('returns each ACL once, also if a page ends within an entry or the ACLs change', async () => {
  const acls = new AclStore(new MemoryAccessStore(), new ManualEnvironment())
  await acls.change([acl('c'), acl('a', 'write'), acl('a|b'), acl('a')], true)
  expect(await acls.page(ALL, '', 1)).toEqual([acl('a')])
  await acls.change([acl('b')], true)
  await acls.change([acl('a')], false)
  expect(await acls.page(ALL, aclIdOf(acl('a')), 3)).toEqual([acl('a', 'write'), acl('a|b'), acl('b')])
  expect(await acls.page(ALL, aclIdOf(acl('b')), 3)).toEqual([acl('c')])
})

it('reads only the entries of a page', async () => {
  const store = new MemoryAccessStore()
  const acls = new AclStore(store, new ManualEnvironment())
  await acls.change(
    Array.from({ length: 200 }, (_, index) => acl(`t${100 + index}`)),
    true,
  )
  await acls.page(ALL, '', 1)
  const reads = (['get', 'keys'] as const).map((method) => vi.spyOn(store.entries('rules'), method))
  expect(await acls.page(ALL, aclIdOf(acl('t200')), 2)).toEqual([acl('t201'), acl('t202')])
  expect(reads.map(({ mock }) => mock.calls.length)).toEqual([3, 0])
})
