import { Users } from 'lucide'
import { api } from '../../lib/api.ts'
import type { Section } from '../../lib/section.ts'
import { Page } from '../../ui/layout.tsx'
import { GroupList } from './group-list.tsx'
import { GroupPage } from './group-page.tsx'

export const GROUPS_SECTION: Section = {
  path: 'groups',
  label: 'Consumer groups',
  icon: Users,
  features: ['groups'],
  // A key with a tilde can be a shortened group ID, which only the broker can resolve.
  pagePermission: (key) => (key.includes('~') ? null : ['describe', 'group', key]),
  View: ({ segments: [key] }) =>
    key ? (
      <GroupPage groupKey={key} />
    ) : (
      <Page
        title="Consumer groups"
        description="Lag is the number of records that a group has not processed yet."
      >
        <GroupList />
      </Page>
    ),
  async search(search, signal) {
    const { data } = await api.GET('/v1/groups', { params: { query: { search, limit: 5 } }, signal })
    return data.groups.map(({ key }) => key)
  },
}
