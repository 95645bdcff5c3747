import { ShieldCheck } from 'lucide'
import type { Section } from '../../lib/section.ts'
import { Page, Tabs } from '../../ui/layout.tsx'
import { Requires } from '../../ui/requires.tsx'
import { Filter } from '../../ui/table.tsx'
import { findUsers } from './access-fields.tsx'
import { Acls } from './acls.tsx'
import { ApiKeyList, CreateApiKey } from './api-keys.tsx'
import { AuditLog } from './audit-log.tsx'
import { GrantAccess } from './grant-access.tsx'
import { PermissionCheck } from './permission-check.tsx'
import { RolePage, Roles } from './roles.tsx'
import { VIEW_ACCESS } from './rules.ts'
import { SecuritySetup, WithAcls } from './setup.tsx'
import { UserPage, Users } from './users.tsx'

export const ACCESS_SECTION: Section = {
  path: 'access',
  label: 'Access',
  icon: ShieldCheck,
  View({ segments: [first, role] }) {
    if (first === 'roles' && role) return <RolePage role={role} />
    return first ? <UserPage user={first} /> : <AccessPage />
  },
  searchPermission: VIEW_ACCESS,
  search: findUsers,
}

function AccessPage() {
  return (
    <Page
      title="Access"
      description="Who can connect, what they may do, and what they did."
      actions={<GrantAccess />}
    >
      <SecuritySetup />
      <Tabs
        tabs={{
          Users: (
            <Requires permission={VIEW_ACCESS}>
              <Users />
            </Requires>
          ),
          ACLs: (
            <WithAcls>
              <Acls />
            </WithAcls>
          ),
          Roles: (
            <WithAcls>
              <Roles />
            </WithAcls>
          ),
          'API keys': (
            <>
              <div class="toolbar">
                <Filter label="Filter by ID, user or description" />
                <CreateApiKey />
              </div>
              <ApiKeyList />
            </>
          ),
          'Audit log': (
            <Requires permission={['read', 'topic', '__audit']}>
              <AuditLog />
            </Requires>
          ),
          'Permission check': (
            <WithAcls>
              <PermissionCheck />
            </WithAcls>
          ),
        }}
      />
    </Page>
  )
}
