import { MailWarning } from 'lucide'
import type { Section } from '../../lib/section.ts'
import { Page } from '../../ui/layout.tsx'

export const DEAD_LETTERS_SECTION: Section = {
  path: 'dead-letters',
  label: 'Dead letters',
  icon: MailWarning,
  View: () => <Page title="Dead letters">{null}</Page>,
}
