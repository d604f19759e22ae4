import { META_GROUP, type GroupId, type MemberId } from '#contracts';
import type { Directory } from './directory';

/**
 * Enforces region pins: only nodes in a group's regions may send or receive its bytes. Checked wherever bytes of a
 * group leave or enter a node, whatever plan or route led there.
 */
export class RegionPolicy {
  constructor(
    private readonly directory: Pick<Directory, 'groups' | 'nodes' | 'isHome'>,
    private readonly self: { readonly member: MemberId; readonly region: string },
  ) {}

  isPinned(group: GroupId): boolean {
    return this.directory.groups.get(group)?.regions !== undefined;
  }

  allows(group: GroupId, member: MemberId): boolean {
    const document = this.directory.groups.get(group);
    // Without a document, the regions of the group are unknown, so nothing of it may be sent.
    if (document === undefined) return this.directory.isHome(group) || group === META_GROUP;
    const { regions } = document;
    if (regions === undefined) return true;
    const region = this.regionOf(member);
    return region !== undefined && regions.includes(region);
  }

  /** This node uses its own configured region, because its document may be outdated. */
  private regionOf(member: MemberId): string | undefined {
    return member === this.self.member ? this.self.region : this.directory.nodes.get(member)?.region;
  }
}
