export { isDiskFull } from './disk-full';
export { spaceOf, spaceOfSync, type VolumeSpace } from './space';
