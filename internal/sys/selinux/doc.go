// Package selinux gives new files the labels that SELinux expects at their places.
package selinux
