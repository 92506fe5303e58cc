import { service } from "dgate";
import { chosen } from "choice";

export const fetchUpstream = () => service(chosen);
